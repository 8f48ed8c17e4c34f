/** Entry point `sharelite/panel`: the property panel. */
export { mountPropertyPanel, type MountedPanel, type MountOptions } from './mount.js';
export type { PropertyInputProps, PropertyPanelProps } from './panel-props.js';
export { PANEL_DRAFT } from './panel-session.js';
export type { PanelTexts } from './panel-texts.js';
export { PropertyPanel } from './property-panel.js';
