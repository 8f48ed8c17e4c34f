/** formily with Ant Design 5: the components that `formilySchema` names, and a hook that binds a form to a row. */
export { components } from './components.js';
export { useRowForm, type RowForm, type RowFormOptions } from './row-form.js';
