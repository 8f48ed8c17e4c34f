/** A form for rows, generated from the contract. */
'use client';

import { useEffect, useMemo, useRef, useState, useSyncExternalStore, type ReactElement } from 'react';
import { sameTree } from '../bindings/same.js';
import { defaultPresence } from '../forms/bind-field.js';
import { rowLabel } from '../forms/fields.js';
import type { BranchPlace, Place, RowPlace } from '../paths/place.js';
import { useContract, useStore } from '../react/hooks.js';
import { Footer } from './footer.js';
import { Form } from './form.js';
import { layoutOf, placeAt, propertiesIn, search, type Layout } from './layout.js';
import { NewRow } from './new-row.js';
import { PanelContext, useLive, usePanel } from './panel-context.js';
import type { PropertyPanelProps } from './panel-props.js';
import { GENERAL, PanelSession } from './panel-session.js';
import { PANEL_STYLES } from './panel-styles.js';
import { en, zh } from './panel-texts.js';
import { StoredRows, type Rows } from './rows.js';

/** With fewer properties, a form has no search. With more than `LONG_FORM`, its groups are closed at first. */
const SHORT_FORM = 8;
const LONG_FORM = 40;

/** Shows and edits the properties of one or more rows. Needs a `StoreProvider`. */
export function PropertyPanel(props: PropertyPanelProps): ReactElement {
  const { confirm = false, draft, readOnly = false, onDemand, presence, className, nonce } = props;
  const store = useStore();
  const { document } = useContract();
  const pageLanguage = useSyncExternalStore(
    followPageLanguage,
    () => globalThis.document.documentElement.lang,
    () => '',
  );
  const language = props.language ?? pageLanguage;
  const session = useMemo(
    () => new PanelSession(store, { confirm, draft, readOnly, onDemand }),
    [store, confirm, draft, readOnly, onDemand],
  );
  useEffect(() => session.start(), [session]);
  useEffect(() => {
    session.presence = presence ?? defaultPresence(store);
    session.changed();
  }, [session, presence, store]);
  useEffect(() => {
    session.onUpload = props.onUpload;
  });
  const hide = useStable(props.hide ?? []);
  const inputs = useStable(props.inputs ?? {});
  const ownTexts = useStable(props.texts ?? {});
  const [openGroups] = useState(() => new Map<string, boolean>());
  const panel = useMemo(() => {
    const texts = { ...(language.startsWith('zh') ? zh : en), ...ownTexts };
    return { session, document, language, hide, inputs, texts, openGroups };
  }, [session, document, language, hide, inputs, ownTexts, openGroups]);
  return (
    <section
      className={className ? `sharelite-panel ${className}` : 'sharelite-panel'}
      aria-label={panel.texts.panel}
      lang={language || undefined}
      tabIndex={-1}
    >
      <style nonce={nonce}>{PANEL_STYLES}</style>
      <PanelContext.Provider value={panel}>
        <Content {...props} />
      </PanelContext.Provider>
    </section>
  );
}

function Content({
  path,
  header = true,
  expanded,
  actions,
  after,
  children,
  onDone,
}: PropertyPanelProps): ReactElement {
  const { session, texts, document, language, hide } = usePanel();
  const paths = useStable([path ?? []].flat().filter(Boolean));
  const places = useMemo(() => placesOf(document, paths), [document, paths]);
  const [first] = places;
  const cancellations = useLive(() => session.cancellations);
  const [insertions, setInsertions] = useState(0);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the form of a new row is empty again after Cancel and OK.
  const newRow = useMemo(
    () => (first?.kind === 'list' ? new NewRow(session, first) : undefined),
    [session, first, cancellations, insertions],
  );
  const stored = useMemo(() => new StoredRows(session, places.filter(isInRow)), [session, places]);
  useEffect(() => stored.follow(), [stored]);
  useEffect(() => () => newRow?.clearProblems(), [newRow]);
  const rows = newRow ?? stored;
  const isLoading = useOnDemandRows(places);
  const layout = useMemo(
    () => first && layoutOf(first, { document, language, hide }),
    [first, document, language, hide],
  );
  const [text, setText] = useState('');
  const [isPressed, setPressed] = useState(false);
  const size = useMemo(() => layout?.parts.flatMap(propertiesIn).length ?? 0, [layout]);
  const hasTools = size >= SHORT_FORM;
  const query = hasTools ? text.trim() : '';
  const changedOnly = hasTools && isPressed;
  const parts = useMemo(() => search(layout?.parts ?? [], query), [layout, query]);
  const unfiltered = expanded === false ? 'none' : expanded || size <= LONG_FORM ? 'all' : 'first';
  // Inputs must not carry typed text or a file that is being read to another row.
  const existing = useLive(() => rows.paths.join(' '));
  const isShown = layout !== undefined && existing !== '';

  return (
    <>
      {isShown && header && <Header rows={rows} layout={layout} place={first!} actions={actions} />}
      {isShown && hasTools && (
        <div className="sl-tools">
          <input
            type="search"
            aria-label={texts.search}
            placeholder={texts.search}
            value={text}
            onChange={({ target }) => setText(target.value)}
          />
          <button
            type="button"
            className="sl-button"
            aria-pressed={isPressed}
            title={texts.changedOnlyHint}
            onClick={() => setPressed(!isPressed)}
          >
            {texts.changedOnly}
          </button>
        </div>
      )}
      <div className="sl-body">
        {isShown ? (
          <>
            <Form
              key={`${cancellations} ${insertions} ${existing}`}
              rows={rows}
              parts={parts}
              changedOnly={changedOnly}
              expansion={query || changedOnly ? 'filtered' : unfiltered}
            />
            {after}
          </>
        ) : isLoading ? (
          <p className="sl-empty">{texts.loading}</p>
        ) : (
          (children ?? <p className="sl-empty">{texts.nothingSelected}</p>)
        )}
      </div>
      <Footer
        rows={rows}
        layout={layout}
        onDone={(...result) => {
          if (newRow) setInsertions(insertions + 1);
          onDone?.(...result);
        }}
      />
    </>
  );
}

function Header({
  rows,
  layout,
  place,
  actions,
}: { rows: Rows; layout: Layout; place: Place } & Pick<PropertyPanelProps, 'actions'>): ReactElement {
  const { texts } = usePanel();
  const { node, table } = layout;
  const label = useLive(() => {
    if (rows.isNew) return texts.newRow;
    if (rows.paths.length > 1) return texts.selected(rows.paths.length);
    const key = place.kind === 'row' && !table.singleton ? place.key.slice(-table.own.length).join(', ') : undefined;
    return rowLabel(node, rows.values({ names: [] })[0]) ?? key;
  });
  return (
    <div className="sl-header">
      <div>
        {label !== undefined && <small>{node.itemTitle ?? node.title}</small>}
        <h2 title={label}>{label ?? node.title}</h2>
      </div>
      {actions}
    </div>
  );
}

const isInRow = (place: Place): place is RowPlace | BranchPlace => place.kind === 'row' || place.kind === 'branch';

/** The places that the contract has and that are of the same kind as the first. */
function placesOf(document: Record<string, unknown>, paths: readonly string[]): Place[] {
  const places = [...new Set(paths)]
    .flatMap((path) => placeAt(document, path) ?? [])
    .filter(({ kind }) => kind !== 'leaf');
  const [first] = places;
  return first && isInRow(first)
    ? places.filter((place) => isInRow(place) && place.node === first.node)
    : places.slice(0, 1);
}

/** Loads the rows with their nested lists, unless all are hidden, into an `OnDemandStore`. Returns true until that has ended. */
function useOnDemandRows(places: readonly Place[]): boolean {
  const { session, hide } = usePanel();
  const { onDemand } = session.options;
  const generation = useLive(() => onDemand?.generation);
  const [loaded, setLoaded] = useState<readonly Place[]>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: the store has dropped its rows if `generation` changes.
  useEffect(() => {
    if (onDemand === undefined) return;
    session.run(GENERAL, async () => {
      const loads = places.filter(isInRow).map(({ table, key }) =>
        onDemand.prepare(
          [['u', table.name, key, {}]],
          table.children.some((list) => !hide.includes(list.table.name)),
        ),
      );
      await Promise.all(loads).finally(() => setLoaded(places));
    });
  }, [session, onDemand, generation, places, hide]);
  return onDemand !== undefined && places.length > 0 && loaded !== places;
}

function followPageLanguage(onChange: () => void): () => void {
  const observer = new MutationObserver(onChange);
  observer.observe(document.documentElement, { attributeFilter: ['lang'] });
  return () => observer.disconnect();
}

/** Returns the same object as long as its content is equal, because callers usually pass a new one on each render. */
function useStable<T>(value: T): T {
  const last = useRef(value);
  if (!sameTree(last.current, value)) last.current = value;
  return last.current;
}
