/** The inspector's user interface. It needs no framework, and a shadow root keeps its styles apart from the page's. */
import type { Store, Unsubscribe } from '../api.js';
import { panelTexts } from './panel-texts.js';
import { MAX_ROWS, preview, summary, type Recorder } from './recorder.js';
import type { SimulatedNetwork } from './simulated-network.js';

const VIEWS = ['commits', 'pending', 'rejected', 'subscriptions', 'drafts'] as const;
type View = (typeof VIEWS)[number];

const LATENCIES = [0, 100, 300, 1000, 3000];
/** Milliseconds. The panel polls, so that drawing it never adds to the times that it measures. */
const REFRESH_MS = 250;

const STYLE = `
  * { box-sizing: border-box; }
  aside { all: initial; display: grid; justify-items: end; gap: 8px; color-scheme: dark; color: #e6e8ee; font: 13px/1.5 system-ui, sans-serif; pointer-events: none; }
  aside > * { border: 1px solid #3a4050; background: #1b1e26; box-shadow: 0 6px 24px #0004; pointer-events: auto; }
  button, select { padding: 3px 10px; border-radius: 6px; font: inherit; color: inherit; cursor: pointer; }
  section button, select { border: 0; background: #1b1e26; }
  section button:hover, [aria-pressed=true], select { background: #343a4a; }
  .badge { padding: 5px 12px; border-radius: 16px; }
  .badge::before { content: '● '; color: #fbbf24; }
  .badge.online::before { color: #4ade80; }
  section:not([hidden]) { display: flex; flex-direction: column; width: min(840px, 100vw - 24px); height: min(340px, 60vh); border-radius: 10px; overflow: hidden; }
  header, label { display: flex; flex-wrap: wrap; align-items: center; gap: 4px; }
  header { padding: 8px; border-bottom: 1px solid #3a4050; }
  label { margin-right: 8px; }
  label:first-of-type { margin-left: auto; }
  .rows { flex: 1; overflow: auto; }
  table { width: 100%; border-collapse: collapse; }
  th, td { padding: 5px 10px; text-align: left; vertical-align: top; white-space: pre; }
  th { position: sticky; top: 0; font-weight: 500; color: #a3abbd; background: #1b1e26; }
  td { border-top: 1px solid #2a2f3b; font: 12px/1.5 ui-monospace, monospace; }
  td:last-child { width: 100%; min-width: 240px; white-space: pre-wrap; overflow-wrap: anywhere; }
  p { margin: 48px 16px; text-align: center; color: #a3abbd; }
`;

/** Shows a badge that opens the panel. Call the returned function to remove both. */
export function showPanel(store: Store, recorder: Recorder, network: SimulatedNetwork): Unsubscribe {
  const texts = panelTexts();
  let view: View = 'commits';
  let renderedState = '';
  const tabs = VIEWS.map((name) => element('button', { onclick: () => (view = name) }, texts[name].name));
  const offline = element('input', { type: 'checkbox' });
  offline.onclick = () => network.set({ isOffline: offline.checked });
  const latency = element('select', {}, ...LATENCIES.map((ms) => element('option', { value: String(ms) }, `${ms} ms`)));
  latency.onchange = () => network.set({ latency: Number(latency.value) });
  const content = element('div', { className: 'rows', tabIndex: 0 });
  const panel = element(
    'section',
    { hidden: true },
    element(
      'header',
      {},
      ...tabs,
      element('label', {}, offline, texts.offline),
      element('label', {}, texts.latency, latency),
      element('button', { onclick: () => recorder.clear() }, texts.clear),
    ),
    content,
  );
  const togglePanel = (): void => {
    panel.hidden = !panel.hidden;
  };
  const badge = element('button', { onclick: togglePanel });

  const render = (): void => {
    const { connection, version, pending, error, role, hides, only } = store.status;
    const { conditions } = network;
    const parts = [
      'Sharelite',
      texts.connection[connection],
      `v${version}`,
      hides && role,
      only && `only ${preview(only)}`,
      pending && texts.waiting(pending),
      conditions.latency && `+${conditions.latency} ms`,
    ];
    const rows = panel.hidden ? [] : rowsOf(view, store, recorder).slice(0, MAX_ROWS);
    // Drawing the same again would clear the user's text selection.
    const state = JSON.stringify([parts, error, conditions, panel.hidden, view, rows]);
    if (state === renderedState) return;
    renderedState = state;
    Object.assign(badge, {
      className: `badge ${connection}`,
      textContent: parts.filter(Boolean).join(' · '),
      title: error?.message ?? '',
      ariaExpanded: String(!panel.hidden),
    });
    tabs.forEach((tab, index) => (tab.ariaPressed = String(VIEWS[index] === view)));
    offline.checked = conditions.isOffline;
    if (latency.value !== String(conditions.latency)) latency.value = String(conditions.latency);
    content.replaceChildren(rows.length === 0 ? element('p', {}, texts[view].empty) : table(texts[view].columns, rows));
  };

  const host = element('div', {});
  host
    .attachShadow({ mode: 'open' })
    .append(element('style', {}, STYLE), element('aside', { ariaLabel: texts.title, onclick: render }, panel, badge));
  corner().append(host);
  render();
  const timer = setInterval(render, REFRESH_MS);
  return () => {
    clearInterval(timer);
    host.remove();
  };
}

function rowsOf(view: View, store: Store, recorder: Recorder): (string | number)[][] {
  const time = (at: number): string => new Date(at).toTimeString().slice(0, 8);
  switch (view) {
    case 'commits':
      return recorder.commits.map(({ version, at, by, label, changes }) => [version, time(at), by, label, changes]);
    case 'pending':
      return recorder.pending.map(({ counter, tag, changes }) => [counter, tag, changes]);
    case 'rejected':
      return store.rejected.list.map(({ at, reason, changes }) => [
        time(at),
        reason.code,
        `${reason.message}\n${summary(changes, ({ path, values }) => `${path} ${preview(values)}`)}`,
      ]);
    case 'subscriptions':
      return recorder.subscriptions.map((one) => [
        one.subscribers,
        one.reads,
        one.readTime.toFixed(1),
        one.calls,
        one.callTime.toFixed(1),
        one.target,
      ]);
    case 'drafts':
      return store.drafts.map(({ name = '', scope, conflicts, changes, errors, lost }) => {
        const values = summary(changes, (path) => `${path}: ${preview(store.get(path))}`);
        return [
          name,
          summary(scope, String),
          conflicts.length,
          `${values}\n${summary([...errors, ...lost], ({ message }) => `⚠ ${message}`)}`.trim(),
        ];
      });
  }
}

/** The inspectors of all stores of a page are stacked in one corner. */
function corner(): Element {
  const style =
    'position: fixed; z-index: 2147483647; display: grid; gap: 8px; pointer-events: none;' +
    'right: var(--sharelite-inspector-right, 12px); bottom: var(--sharelite-inspector-bottom, 12px)';
  return (
    document.querySelector('sharelite-inspector') ??
    document.body.appendChild(Object.assign(document.createElement('sharelite-inspector'), { style }))
  );
}

function table(columns: string[], rows: (string | number)[][]): HTMLElement {
  const line = (tag: 'th' | 'td', cells: (string | number)[]): HTMLElement =>
    element('tr', {}, ...cells.map((cell) => element(tag, {}, String(cell))));
  return element(
    'table',
    {},
    element('thead', {}, line('th', columns)),
    element('tbody', {}, ...rows.map((row) => line('td', row))),
  );
}

function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  properties: Partial<HTMLElementTagNameMap[Tag]>,
  ...children: (Node | string)[]
): HTMLElementTagNameMap[Tag] {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}
