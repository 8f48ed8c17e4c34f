/** The style sheet of the share dialog. `Canvas` and `CanvasText` follow the `color-scheme` of the page. */
export const SHARE_STYLES = `
.sharelite-share {
  --accent-color: var(--sharelite-accent, #2563eb);
  --surface-color: var(--sharelite-background, Canvas);
  --line-color: var(--sharelite-line, #8885);
  --bad-color: var(--sharelite-bad, color-mix(in srgb, #e02424 70%, CanvasText));
  --corner: var(--sharelite-radius, 0.5em);
  box-sizing: border-box; width: min(36em, 100vw - 1em); max-width: none; max-height: calc(100dvh - 2em);
  margin: auto; padding: 0; overflow: auto; overscroll-behavior: contain;
  border: 1px solid var(--line-color); border-radius: calc(1.75 * var(--corner)); box-shadow: 0 1.5em 4em #0005;
  background: var(--surface-color); color: var(--sharelite-text, CanvasText); line-height: 1.4; text-align: start;
}
.sharelite-share::backdrop { background: #0007; }
.sharelite-share * { box-sizing: border-box; margin: 0; }
.sharelite-share :focus-visible { outline: 2px solid var(--accent-color); outline-offset: 1px; }
.sharelite-share > header { display: flex; align-items: center; gap: 0.5em; padding: 1em 1em 0.75em 1.5em; }
.sharelite-share h2 { flex: 1; min-width: 0; font-size: 1.2em; font-weight: 600; overflow-wrap: anywhere; }
.sharelite-share h3 { font-size: 1em; font-weight: 600; }
.sharelite-share section {
  display: grid; grid-template-columns: minmax(0, 1fr); gap: 0.7em; padding: 1em 1.5em 1.2em;
  border-top: 1px solid var(--line-color); outline: none;
}
.sharelite-share small { display: block; font-size: 0.85em; opacity: 0.72; }
.sharelite-share ul { display: grid; grid-template-columns: minmax(0, 1fr); gap: 0.6em; padding: 0; list-style: none; }
.sharelite-share ul:empty { display: none; }
.sharelite-share :is(form, li, .sharelite-row) { display: flex; align-items: center; gap: 0.5em; }
.sharelite-share :is(form, li) { flex-wrap: wrap; }
.sharelite-share li > form, .sharelite-share .sharelite-parameter { flex: 1 1 100%; min-width: 0; }
.sharelite-share li > form { justify-content: end; padding-inline-start: 3em; }
.sharelite-share form > .sharelite-parameter ~ button { margin-inline-start: auto; }
.sharelite-share li > form > .sharelite-parameter ~ button { margin-inline-start: 0; }
.sharelite-share .sharelite-parameter > span { flex: 0 0 5em; overflow-wrap: anywhere; }
.sharelite-share :is(li, .sharelite-row) > select { max-width: 40%; text-overflow: ellipsis; }
.sharelite-share form > select { max-width: 100%; }
.sharelite-share :is(button, select, input:where([type=text])) {
  height: 2.4em; padding: 0 0.75em; font: inherit; color: inherit; background: var(--surface-color);
  border: 1px solid var(--line-color); border-radius: var(--corner);
}
.sharelite-share :is(button, select) { flex: none; cursor: pointer; }
.sharelite-share input[type=text] { flex: 1 1 10em; min-width: 0; }
.sharelite-share form > select { flex: 1 1 auto; }
.sharelite-share form > input + select { flex-grow: 0; }
.sharelite-share :is(li select, .sharelite-quiet) { border-color: transparent; }
.sharelite-share :is(li select, .sharelite-quiet):hover { background: color-mix(in srgb, #888 15%, var(--surface-color)); }
.sharelite-share .sharelite-icon { display: grid; place-items: center; width: 2.4em; padding: 0; }
.sharelite-share .sharelite-primary {
  border-color: transparent; background: var(--accent-color); color: var(--sharelite-accent-text, #fff); font-weight: 500;
}
.sharelite-share .sharelite-primary:hover { filter: brightness(1.1); }
.sharelite-share [aria-disabled=true] { opacity: 0.6; cursor: progress; }
.sharelite-share .sharelite-grow { flex: 1; min-width: 0; overflow-wrap: anywhere; }
.sharelite-share .sharelite-avatar {
  display: grid; flex: none; place-items: center; width: 2.25em; height: 2.25em; margin-inline-end: 0.25em;
  border-radius: 50%; background: color-mix(in srgb, var(--accent-color) 20%, transparent); font-weight: 600;
}
.sharelite-share .sharelite-own-role { padding: 0 0.75em; opacity: 0.72; }
.sharelite-share .sharelite-danger { color: var(--bad-color); }
.sharelite-share :is(.sharelite-new-link, [role=alert]) {
  padding: 0.7em 0.8em; border-radius: var(--corner); background: color-mix(in srgb, var(--accent-color) 12%, transparent);
}
.sharelite-share .sharelite-new-link small { margin-top: 0.5em; opacity: 1; }
.sharelite-share [role=alert] { color: var(--bad-color); background: color-mix(in srgb, var(--bad-color) 10%, transparent); }
.sharelite-share label { cursor: pointer; }
.sharelite-share input[type=checkbox] { flex: none; width: 1.3em; height: 1.3em; font: inherit; accent-color: var(--accent-color); }
@media (max-width: 30em) {
  .sharelite-share > header, .sharelite-share section { padding-inline: 1em; }
  .sharelite-share form > input[type=text] { flex-basis: 100%; }
  .sharelite-share form > input + select { flex-grow: 1; }
  .sharelite-share form > button { flex-grow: 1; }
}
@media (pointer: coarse) {
  .sharelite-share { font-size: max(1em, 16px); }
  .sharelite-share :is(button, select, input:where([type=text])) { height: 2.75em; }
}
`;
