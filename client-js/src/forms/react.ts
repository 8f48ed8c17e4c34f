/** Form fields for React. */
export { AssetField, type AssetFieldProps } from './asset-field.js';
export { AssetPicker, type AssetPickerProps } from './asset-picker.js';
export { useField, useFieldsAt } from './field-hooks.js';
