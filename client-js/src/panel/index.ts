/** Entry point `sharelite/panel`: the property panel. */
export { PANEL_DRAFT, PropertyPanel, type PropertyPanelProps } from './property-panel.js';
