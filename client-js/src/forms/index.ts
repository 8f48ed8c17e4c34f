/** Forms generated from the contract, without a framework. */
export { matchingPaths } from './asset-types.js';
export { bindField, type Editor, type Field, type FieldOptions, type FieldState } from './bind-field.js';
export { fieldsAt, labelProperties, rowLabel, type FieldChoice, type FieldNode } from './fields.js';
