/**
 * The style sheet of the property panel. `Canvas`, `CanvasText` and `light-dark` follow the `color-scheme` of the page.
 * The rule for the panel itself has no specificity, so that a `className` overrides it.
 */
export const PANEL_STYLES = `
:where(.sharelite-panel) {
  --sl-accent: var(--sharelite-accent, light-dark(#2563eb, #7cacff));
  --sl-on-accent: var(--sharelite-accent-text, light-dark(#fff, #0b1220));
  --sl-surface: var(--sharelite-background, Canvas);
  --sl-text: var(--sharelite-text, CanvasText);
  --sl-soft: var(--sharelite-muted, color-mix(in srgb, var(--sl-text) 70%, var(--sl-surface)));
  --sl-line: var(--sharelite-line, color-mix(in srgb, var(--sl-text) 12%, transparent));
  --sl-fill: var(--sharelite-field, color-mix(in srgb, var(--sl-text) 6%, transparent));
  --sl-hover: color-mix(in srgb, var(--sl-text) 12%, transparent);
  --sl-bad: var(--sharelite-bad, light-dark(#b42332, #f58e98));
  --sl-warning: var(--sharelite-warning, light-dark(#8a5208, #f2b35d));
  --sl-radius: var(--sharelite-radius, 7px);
  --sl-height: 26px;
  display: flex; flex-direction: column; box-sizing: border-box; width: 100%; height: 100%; min-width: 0; min-height: 0;
  container-type: inline-size; background: var(--sl-surface); color: var(--sl-text); border-radius: inherit;
  font-size: var(--sharelite-font-size, 13px); line-height: 1.35; text-align: start;
}
.sharelite-panel:focus, .sharelite-panel:focus-visible { outline: none; }
.sharelite-panel [class^='sl-'], .sharelite-panel .sl-field * { box-sizing: border-box; }
.sharelite-panel :is(.sl-field, .sl-notices) p { margin: 0; }
.sharelite-panel :is(.sl-field, .sl-group, .sl-tools, .sl-notices, .sl-footer) :focus-visible {
  outline: 2px solid var(--sl-accent); outline-offset: -1px;
}
.sharelite-panel .sl-icon {
  flex: none; width: 16px; height: 16px; fill: none; stroke: currentColor; stroke-width: 1.4;
  stroke-linecap: round; stroke-linejoin: round;
}
.sharelite-panel .sl-hint { color: var(--sl-soft); font-size: 0.9em; }
.sharelite-panel .sl-error { color: var(--sl-bad); font-size: 0.9em; overflow-wrap: anywhere; }
.sharelite-panel .sl-empty { margin: 0; padding: 14px 16px; color: var(--sl-soft); }

.sharelite-panel .sl-header { display: flex; align-items: center; gap: 2px; padding: 12px 10px 10px 16px; }
.sharelite-panel .sl-header > :first-child { flex: 1; min-width: 0; }
.sharelite-panel .sl-header small { display: block; color: var(--sl-soft); font-size: 0.85em; font-weight: 500; }
.sharelite-panel .sl-header h2 {
  margin: 0; font-size: 1.25em; font-weight: 650; line-height: 1.3; overflow: hidden; text-overflow: ellipsis; white-space: nowrap;
}
.sharelite-panel .sl-tools { display: flex; gap: 6px; padding: 0 12px 10px; }
.sharelite-panel > style + .sl-tools { padding-top: 10px; }
.sharelite-panel .sl-tools > :is(input, button) { min-height: calc(var(--sl-height) + 4px); }
.sharelite-panel .sl-body {
  flex: 1 1 auto; min-height: 0; overflow: hidden auto; overscroll-behavior: contain; scrollbar-width: thin; padding: 6px 0;
}
.sharelite-panel :is(.sl-header, .sl-tools) + .sl-body { border-top: 1px solid var(--sl-line); }

.sharelite-panel :is(.sl-button, .sl-icon-button, .sl-toggle) {
  display: inline-flex; align-items: center; justify-content: center; gap: 4px; height: auto; min-height: var(--sl-height);
  margin: 0; padding: 0; border: 0; border-radius: var(--sl-radius); background: none; box-shadow: none;
  color: inherit; font: inherit; white-space: nowrap; cursor: pointer;
}
.sharelite-panel .sl-button { flex: none; padding: 0 10px; background: var(--sl-fill); font-weight: 500; }
.sharelite-panel .sl-icon-button { flex: none; width: calc(var(--sl-height) - 2px); color: var(--sl-soft); }
.sharelite-panel :is(.sl-button, .sl-icon-button):hover { background: var(--sl-hover); color: var(--sl-text); }
.sharelite-panel .sl-icon-button:is(:disabled, [aria-disabled='true']) { opacity: 0.35; background: none; cursor: default; }
.sharelite-panel .sl-button:is([data-primary], [aria-pressed='true']) { background: var(--sl-accent); color: var(--sl-on-accent); }
.sharelite-panel .sl-button[data-primary]:hover { filter: brightness(1.08); }
.sharelite-panel .sl-button:is([data-primary], [aria-pressed='true']):focus-visible { outline-offset: 2px; }
.sharelite-panel .sl-buttons { display: flex; flex-wrap: wrap; align-items: center; gap: 4px 6px; }
.sharelite-panel .sl-buttons > .sl-hint { flex: 1; white-space: nowrap; }

.sharelite-panel .sl-field {
  position: relative; display: grid; align-items: center; column-gap: 4px; padding: 2px 6px 2px 0;
  grid-template-columns: minmax(0, calc(min(34cqw, 200px) + 22px)) minmax(0, 1fr) calc(var(--sl-height) - 2px);
}
.sharelite-panel .sl-title {
  position: relative; display: flex; align-items: center; gap: 5px; min-height: var(--sl-height);
  margin-inline-start: calc(26px + var(--sl-indent, 0px)); color: var(--sl-soft);
}
.sharelite-panel .sl-title label {
  display: block; min-width: 0; margin: 0; color: inherit; font: inherit; line-height: 1.15; overflow-wrap: break-word;
}
.sharelite-panel .sl-field[data-changed] > .sl-title { color: var(--sl-text); }
.sharelite-panel .sl-field:is([data-changed], [data-drafted]) > .sl-title::before {
  content: ''; position: absolute; inset-inline-start: -11px; width: 5px; height: 5px; border-radius: 50%; background: var(--sl-accent);
}
.sharelite-panel .sl-field[data-drafted] > .sl-title::before { background: var(--sl-warning); }
.sharelite-panel .sl-input { display: grid; grid-template-columns: minmax(0, 1fr); gap: 2px; }
.sharelite-panel .sl-notes { grid-column: 1 / -1; display: grid; gap: 4px; margin-inline: calc(26px + var(--sl-indent, 0px)) 6px; }
.sharelite-panel .sl-notes > :not([hidden]) { margin-block: 3px; }
@container (width < 440px) {
  .sharelite-panel .sl-field[data-wide]:not([data-pair]) > .sl-title { grid-area: 1 / 1 / 2 / 3; }
  .sharelite-panel .sl-field[data-wide]:not([data-pair]) > .sl-icon-button { grid-area: 1 / 3; }
  .sharelite-panel .sl-field[data-wide]:not([data-pair]) > .sl-input {
    grid-area: 2 / 1 / 3 / 3; margin: 0 0 2px; margin-inline-start: calc(26px + var(--sl-indent, 0px));
  }
}
.sharelite-panel .sl-editor {
  flex: none; display: grid; place-items: center; width: 16px; height: 16px; border-radius: 50%;
  background: var(--sl-warning); color: var(--sl-surface); font-size: 10px; font-weight: 700; line-height: 1;
}

.sharelite-panel :is(.sl-input, .sl-tools) :is(input:is([type='text'], [type='search'], [type='date']), select, textarea, .sl-box) {
  box-sizing: border-box; width: 100%; min-width: 0; height: auto; min-height: var(--sl-height); margin: 0; padding: 3px 7px;
  border: 1px solid transparent; border-radius: var(--sl-radius); background: var(--sl-fill); box-shadow: none;
  color: inherit; font: inherit; text-overflow: ellipsis;
}
.sharelite-panel .sl-input :is(input:is([type='text'], [type='date']), select, textarea, .sl-box):hover { border-color: var(--sl-line); }
.sharelite-panel :is(.sl-input, .sl-tools) ::placeholder, .sharelite-panel .sl-input select[data-empty] { color: var(--sl-soft); opacity: 1; }
.sharelite-panel .sl-field .sl-input :is(input[type='text'][readonly], textarea[readonly], select:disabled, .sl-box:has([readonly])) {
  background: none; border-color: transparent; opacity: 1; resize: none;
}
.sharelite-panel .sl-field .sl-input :is(input[type][aria-invalid='true'], [aria-invalid='true'], .sl-box:has([aria-invalid='true'])) {
  border-color: var(--sl-bad); outline-color: var(--sl-bad);
}
.sharelite-panel .sl-field .sl-input textarea {
  display: block; field-sizing: content; min-height: calc(var(--sl-height) + 1.35em); max-height: 16em; resize: vertical;
}
.sharelite-panel .sl-field .sl-input .sl-code { min-height: var(--sl-height); font-family: ui-monospace, monospace; font-size: 0.92em; }
.sharelite-panel .sl-field .sl-input .sl-box { display: flex; align-items: center; gap: 4px; padding: 0 6px; cursor: text; }
.sharelite-panel .sl-box:has(:focus-visible) { outline: 2px solid var(--sl-accent); outline-offset: -1px; }
.sharelite-panel .sl-field .sl-box input {
  flex: 1; width: 100%; min-width: 0; height: auto; min-height: calc(var(--sl-height) - 2px); margin: 0; padding: 0;
  border: 0; border-radius: 0; outline: none; background: none; box-shadow: none;
  color: inherit; font: inherit; font-variant-numeric: tabular-nums; text-overflow: ellipsis;
}
.sharelite-panel .sl-box i { color: var(--sl-soft); font-size: 0.82em; font-style: normal; white-space: nowrap; }
.sharelite-panel .sl-vector { display: grid; grid-auto-flow: column; grid-auto-columns: minmax(0, 1fr); gap: 4px; }

.sharelite-panel .sl-slider { display: grid; grid-template-columns: minmax(0, 1fr) 4.9em; align-items: center; gap: 6px; }
.sharelite-panel .sl-slider > input {
  --sl-filled: calc(7px + var(--share) * (100% - 14px));
  appearance: none; width: 100%; height: var(--sl-height); min-height: 0; margin: 0; padding: 0; border: 0; cursor: pointer;
  border-radius: var(--sl-radius); touch-action: pan-y;
  background: linear-gradient(90deg, var(--sl-accent) var(--sl-filled), var(--sl-hover) var(--sl-filled)) center / 100% 4px no-repeat;
}
.sharelite-panel .sl-slider > input::-webkit-slider-thumb {
  appearance: none; width: 14px; height: 14px; border-radius: 50%; background: #fff; box-shadow: 0 0 0 1px #0002, 0 1px 3px #0005;
}
.sharelite-panel .sl-slider > input::-moz-range-thumb {
  width: 14px; height: 14px; border: 0; border-radius: 50%; background: #fff; box-shadow: 0 0 0 1px #0002, 0 1px 3px #0005;
}
.sharelite-panel .sl-slider > input[data-empty] { --sl-filled: 0%; opacity: 0.6; }
.sharelite-panel .sl-input .sl-switch {
  appearance: none; position: relative; width: 30px; height: 18px; min-height: 0; margin: 4px 0; padding: 0; border: 0;
  border-radius: 9px; background: color-mix(in srgb, var(--sl-text) 24%, transparent); cursor: pointer;
}
.sharelite-panel .sl-switch::before {
  content: ''; position: absolute; inset: 2px auto 2px 2px; width: 14px; border-radius: 7px; background: #fff; box-shadow: 0 1px 2px #0005;
}
.sharelite-panel .sl-input .sl-switch:checked { background: var(--sl-accent); }
.sharelite-panel .sl-switch:checked::before { translate: 12px; }
.sharelite-panel .sl-switch:indeterminate::before { inset-block: 7px; translate: 6px; }
.sharelite-panel .sl-field .sl-input .sl-switch:focus-visible { outline-offset: 2px; }
.sharelite-panel .sl-input input:is([type='range'], [type='checkbox']):disabled { opacity: 0.5; cursor: default; }
.sharelite-panel .sl-color { display: flex; gap: 4px; }
.sharelite-panel .sl-color [type='color'] {
  appearance: none; flex: none; width: 34px; height: var(--sl-height); min-height: 0; padding: 0; overflow: hidden;
  border: 1px solid var(--sl-line); border-radius: var(--sl-radius); cursor: pointer;
  background: repeating-linear-gradient(135deg, var(--sl-hover) 0 3px, transparent 0 6px);
}
.sharelite-panel .sl-color ::-webkit-color-swatch-wrapper { padding: 0; }
.sharelite-panel .sl-color ::-webkit-color-swatch { border: 0; }
.sharelite-panel .sl-color ::-moz-color-swatch { border: 0; }
.sharelite-panel .sl-color [data-empty]::-webkit-color-swatch { opacity: 0; }
.sharelite-panel .sl-color [data-empty]::-moz-color-swatch { opacity: 0; }
.sharelite-panel .sl-field .sl-file { --sharelite-line: var(--sl-line); font-size: 0.92em; }

.sharelite-panel .sl-select { position: relative; }
.sharelite-panel .sl-field .sl-input .sl-select > :is(select, input) { appearance: none; padding-inline-end: 22px; }
.sharelite-panel .sl-select option { background: var(--sl-surface); color: var(--sl-text); }
.sharelite-panel .sl-select > .sl-icon {
  position: absolute; top: calc(var(--sl-height) / 2 - 8px); inset-inline-end: 4px; color: var(--sl-soft); pointer-events: none;
}
.sharelite-panel .sl-select > :is(:disabled, [readonly]) + .sl-icon { display: none; }
.sharelite-panel .sl-popup {
  position: absolute; z-index: 2; top: calc(var(--sl-height) + 3px); inset-inline-end: 0; width: max(100%, 68cqw); padding: 4px;
  border: 1px solid var(--sl-line); border-radius: calc(var(--sl-radius) + 2px);
  background: color-mix(in srgb, var(--sl-text) 3%, rgb(from var(--sl-surface) r g b / 1)); box-shadow: 0 8px 24px #0004;
}
.sharelite-panel .sl-popup [role='listbox'] { max-height: 15em; overflow: auto; overscroll-behavior: contain; scrollbar-width: thin; }
.sharelite-panel .sl-popup [role='option'] {
  padding: 0 8px; line-height: var(--sl-height); border-radius: calc(var(--sl-radius) - 2px); cursor: pointer;
  overflow: hidden; text-overflow: ellipsis; white-space: nowrap;
}
.sharelite-panel .sl-popup [role='option']:is(:hover, [data-active]) { background: var(--sl-hover); }
.sharelite-panel .sl-popup [aria-selected='true'] { color: var(--sl-accent); font-weight: 600; }
.sharelite-panel .sl-popup .sl-hint:not(:empty) { padding: 4px 8px; }

.sharelite-panel .sl-body > .sl-group { border-top: 1px solid var(--sl-line); }
.sharelite-panel .sl-body > .sl-field + .sl-group { margin-top: 6px; }
.sharelite-panel .sl-body > .sl-group:first-child { margin-top: -6px; border-top: 0; }
.sharelite-panel .sl-body > .sl-group > .sl-group-body { padding-bottom: 8px; }
.sharelite-panel .sl-group-head { display: flex; align-items: center; padding-inline: calc(4px + var(--sl-indent, 0px)) 6px; }
.sharelite-panel .sl-toggle {
  flex: 1; justify-content: start; gap: 2px; min-width: 0; min-height: calc(var(--sl-height) + 2px); padding: 0 4px; font-weight: 550;
}
.sharelite-panel .sl-body > .sl-group > .sl-group-head > .sl-toggle { min-height: calc(var(--sl-height) + 10px); font-weight: 650; }
.sharelite-panel .sl-toggle span { overflow: hidden; text-overflow: ellipsis; }
.sharelite-panel .sl-toggle .sl-icon { color: var(--sl-soft); }
.sharelite-panel .sl-toggle:hover .sl-icon { color: var(--sl-text); }
.sharelite-panel .sl-toggle[aria-expanded='true'] .sl-icon { rotate: 90deg; }
.sharelite-panel .sl-group-body .sl-group-body, .sharelite-panel .sl-list .sl-field { --sl-indent: 10px; }
.sharelite-panel .sl-group-body .sl-group-head { padding-inline-start: calc(14px + var(--sl-indent, 0px)); }
.sharelite-panel .sl-count {
  min-width: 20px; margin-inline: 2px; padding: 1px 5px; border-radius: 9px; background: var(--sl-fill); color: var(--sl-soft);
  font-size: 0.85em; font-weight: 600; text-align: center;
}
.sharelite-panel .sl-count[data-changed] { background: color-mix(in srgb, var(--sl-accent) 16%, transparent); color: var(--sl-text); }
.sharelite-panel .sl-list { margin: 0; padding: 0; list-style: none; }
.sharelite-panel .sl-list > li > .sl-group-head > .sl-toggle { font-weight: inherit; }
.sharelite-panel .sl-list-foot { gap: 2px 4px; padding-block-start: 4px; padding-inline: 20px 6px; }
.sharelite-panel .sl-list-foot > .sl-hint { text-align: end; }

.sharelite-panel .sl-conflict {
  display: flex; flex-wrap: wrap; gap: 5px 6px; padding: 7px 8px; border-radius: var(--sl-radius); font-size: 0.92em;
  background: color-mix(in srgb, var(--sl-warning) 13%, transparent);
}
.sharelite-panel .sl-conflict p { flex: 1 1 100%; overflow-wrap: anywhere; }
.sharelite-panel .sl-notices {
  flex: none; display: grid; gap: 6px; max-height: 35%; overflow: auto; padding: 8px 12px; border-top: 1px solid var(--sl-line);
}
.sharelite-panel .sl-notices b { display: block; font-weight: 600; }
.sharelite-panel .sl-notices:empty { display: none; }
.sharelite-panel .sl-notice { display: flex; align-items: center; gap: 8px; }
.sharelite-panel .sl-notice p { flex: 1; }
.sharelite-panel .sl-footer {
  flex: none; display: flex; align-items: center; gap: 6px; padding: 9px 12px 9px 16px; border-top: 1px solid var(--sl-line);
  border-end-start-radius: inherit; border-end-end-radius: inherit; color: var(--sl-soft);
}
.sharelite-panel .sl-footer[data-open] { background: color-mix(in srgb, var(--sl-accent) 7%, transparent); }
.sharelite-panel .sl-footer > span { flex: 1; min-width: 0; font-size: 0.92em; }
.sharelite-panel .sl-footer b { color: var(--sl-warning); font-weight: 600; white-space: nowrap; }
.sharelite-panel .sl-footer .sl-button { min-width: 4.6em; min-height: calc(var(--sl-height) + 4px); font-weight: 600; }
.sharelite-panel .sl-footer .sl-button:not([data-primary]) { color: var(--sl-text); }

@media (prefers-reduced-motion: no-preference) {
  .sharelite-panel .sl-switch::before { transition: translate 0.12s; }
  .sharelite-panel .sl-toggle .sl-icon { transition: rotate 0.12s; }
}
@media (pointer: coarse) {
  :where(.sharelite-panel) { --sl-height: 36px; font-size: var(--sharelite-font-size, 14px); }
  /* Safari on iOS zooms into smaller inputs. */
  .sharelite-panel .sl-field .sl-input :is(input, select, textarea), .sharelite-panel .sl-tools input[type='search'] { font-size: 16px; }
  .sharelite-panel .sl-input .sl-switch { scale: 1.3; transform-origin: left; }
}
@media (forced-colors: active) {
  .sharelite-panel .sl-input input:is([type='range'], [type='checkbox']) { appearance: auto; }
  .sharelite-panel .sl-switch::before { content: none; }
  .sharelite-panel .sl-button { border: 1px solid; }
}
`;
