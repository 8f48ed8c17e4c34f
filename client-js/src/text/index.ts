/** Text that several users can type into at once. Requires the package `yjs`. */
export { openText, type SharedText, type TextOptions, type TextPath } from './shared-text.js';
export { bindTextarea } from './textarea.js';
export type { EditorSchema } from './unknown-attributes.js';
export { watchTexts } from './text-undo.js';
