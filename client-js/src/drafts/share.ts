/**
 * Shared drafts: other users can see a draft while it changes. Its changes are sent as signals, are never stored, and
 * are never written by the clients that show them.
 */
import type { Draft, Presence, Sender, SharedDrafts, Store, Unsubscribe } from '../api.js';
import { keyText, decodeChange, withoutOldValues, type WireChange, WireError } from '../capture/wire.js';
import { changedPaths } from '../paths/build-paths.js';
import type { Core } from '../core/core.js';
import type { Change, DraftId } from '../core/core-types.js';
import { StoreError, invalid } from '../errors.js';
import { Callbacks } from '../callbacks.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { LocalDraft } from './draft.js';
import { overlay } from './overlay.js';

const TOPIC = 'sharelite draft';
/** Minimum milliseconds between two messages of a draft. */
const THROTTLE_MS = 40;
/**
 * Drafts are sent again at this interval for clients that have joined since. After `EXPIRE_MS` without a message, a
 * draft is hidden.
 */
const RESEND_MS = 3000;
const EXPIRE_MS = 10_000;

/**
 * Without `changes`, the draft is closed. Clients hide it when they have reached `version`, so the saved values appear
 * first. Empty `changes`: the draft is empty or too large for a signal.
 */
interface Message {
  draft: number | string;
  changes?: WireChange[];
  version?: number;
}

/**
 * Shares an open draft until it is closed or you call the returned function. If it is being saved then, it is shared
 * until the server has answered.
 */
export function shareDraft(store: Store, draft: Draft): Unsubscribe {
  if (!(draft instanceof LocalDraft)) throw invalid('only a draft of this store can be shared');
  const host = pluginHost(store);
  // All windows of a user send under one client id, but number their drafts independently.
  const id = draft.shared?.id ?? draft.core;
  let lastSent = -Infinity;
  let cancelTimer: (() => void) | undefined;
  const publish = (): void => {
    cancelTimer?.();
    if (store.status.connection === 'closed') return;
    lastSent = host.timers.elapsed();
    cancelTimer = host.timers.after(RESEND_MS, publish);
    const { changes } = draft.open ? host.localDrafts.state(draft) : draft.lastState;
    // The old values may be from a time when this user could read more.
    broadcast(store, { draft: id, changes: changes.map(withoutOldValues) });
  };
  const schedulePublish = (): void => {
    if (!draft.open) return void (draft.state === 'sending' ? undefined : stop());
    cancelTimer?.();
    cancelTimer = host.timers.after(Math.max(0, lastSent + THROTTLE_MS - host.timers.elapsed()), publish);
  };
  const unsubscribe = draft.subscribe(schedulePublish);
  const stop = (): void => {
    unsubscribe();
    cancelTimer?.();
    if (store.status.connection !== 'closed') broadcast(store, { draft: id, version: store.status.version });
  };
  schedulePublish();
  return () => (draft.state === 'sending' ? undefined : stop());
}

function broadcast(store: Store, message: Message): void {
  try {
    store.signal(TOPIC, message);
  } catch (error) {
    if (!(error instanceof StoreError) || error.code !== 'too_large') throw error;
    store.signal(TOPIC, { ...message, changes: [] });
  }
}

/** Shows the drafts that other users share, below this user's own drafts, whose values stay visible. */
export function showDrafts(store: Store): SharedDrafts {
  return new RemoteDrafts(store, pluginHost(store));
}

interface Layer {
  from: string;
  id: DraftId | undefined;
  changes: Change[];
  cancelExpiry: () => void;
  /** Hide it as soon as the store has this version. */
  hideAtVersion?: number | undefined;
}

class RemoteDrafts implements SharedDrafts {
  private readonly layers = new Map<string, Layer>();
  private readonly callbacks = new Callbacks<[]>();
  private readonly cleanup: Unsubscribe[];
  /** The content of this user's drafts when the layers were last updated. */
  private coveredKey = '';
  /** The peers at the last update. */
  private peers: Presence['peers'] = new Map();
  /** True while a layer is updated, which notifies drafts itself. */
  private isUpdating = false;

  constructor(
    private readonly store: Store,
    private readonly host: PluginHost,
  ) {
    this.cleanup = [
      store.onSignal(TOPIC, (data, from, by) => this.receive(data, from, by)),
      host.localDrafts.changed.add(() => this.onOwnDraftsChanged()),
      store.presence.subscribe((peers) => this.onPresence(peers)),
      store.on('status', ({ version }) => this.onVersion(version)),
    ];
  }

  get paths(): ReadonlyMap<string, string[]> {
    const paths = new Map<string, string[]>();
    for (const { from, changes } of this.layers.values())
      paths.set(from, [...(paths.get(from) ?? []), ...changedPaths(this.host.model, changes)]);
    return paths;
  }

  subscribe(callback: () => void): Unsubscribe {
    return this.callbacks.add(callback);
  }

  stop(): void {
    this.cleanup.forEach((unsubscribe) => unsubscribe());
    for (const name of [...this.layers.keys()]) this.removeLayer(name);
  }

  /** Any client can send a signal, so a draft is ignored if its sender may not write all of it. Others are only shown. */
  private receive(data: unknown, from: string, by: Sender): void {
    // Windows of the same user have the draft itself.
    if (this.host.channel?.clients.has(from)) return;
    const { draft, changes, version } = (data ?? {}) as Partial<Message>;
    const name = `${from} ${String(draft)}`;
    if (!by.canEdit) return this.removeLayer(name);
    if (!Array.isArray(changes)) return this.onDraftClosed(name, version);
    try {
      const layer = this.layers.get(name) ?? { from, id: undefined, changes: [], cancelExpiry: () => undefined };
      const decoded = changes.map(decodeChange);
      const { core, validator } = this.host.loaded;
      if (!decoded.every((change) => mayWrite(by, change, core))) return this.removeLayer(name);
      // The server does not validate signals, and pages rely on the contract's choices, limits and patterns.
      layer.changes = decoded.filter(
        (change) => core.tables.get(change[1])?.key.length === change[2].length && validator.hasValidValues(change),
      );
      layer.hideAtVersion = undefined;
      this.layers.set(name, layer);
      layer.cancelExpiry();
      layer.cancelExpiry = this.host.timers.after(EXPIRE_MS, () => this.removeLayer(name));
      this.updateLayer(layer);
      this.callbacks.emit();
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
    }
  }

  /** Hides the drafts of clients that have left. While this client is offline, it cannot know who has left. */
  private onPresence(peers: Presence['peers']): void {
    const before = this.peers;
    this.peers = peers;
    if (this.store.status.connection !== 'online') return;
    for (const [name, { from }] of [...this.layers]) if (before.has(from) && !peers.has(from)) this.removeLayer(name);
  }

  /** This user's drafts may have changed, so they may cover other parts of the layers. */
  private onOwnDraftsChanged(): void {
    if (this.layers.size === 0 || this.isUpdating || this.coveredKey === keyOf(this.coveredColumns())) return;
    for (const layer of this.layers.values()) this.updateLayer(layer);
  }

  private updateLayer(layer: Layer): void {
    const covered = this.coveredColumns();
    this.coveredKey = keyOf(covered);
    this.isUpdating = true;
    try {
      this.overlay(layer, covered);
    } finally {
      this.isUpdating = false;
    }
  }

  private overlay(layer: Layer, covered: Map<string, Set<string> | undefined>): void {
    layer.id = overlay(
      this.host.localDrafts,
      layer.id,
      layer.changes.map((change) => withoutCovered(change, covered)).filter((change) => change !== undefined),
    );
  }

  private onDraftClosed(name: string, version: unknown): void {
    const layer = this.layers.get(name);
    if (typeof version === 'number' && version > this.store.status.version && layer !== undefined)
      layer.hideAtVersion = version;
    else this.removeLayer(name);
  }

  private onVersion(version: number): void {
    for (const [name, { hideAtVersion }] of [...this.layers])
      if (hideAtVersion !== undefined && hideAtVersion <= version) this.removeLayer(name);
  }

  private removeLayer(name: string): void {
    const layer = this.layers.get(name);
    if (layer === undefined) return;
    this.layers.delete(name);
    layer.cancelExpiry();
    if (this.store.status.connection !== 'closed') overlay(this.host.localDrafts, layer.id, []);
    this.callbacks.emit();
  }

  /** By row, the properties that this user's drafts have changed; undefined stands for the whole row. */
  private coveredColumns(): Map<string, Set<string> | undefined> {
    const covered = new Map<string, Set<string> | undefined>();
    for (const draft of this.host.localDrafts.open) {
      for (const [op, table, key, now] of this.host.loaded.core.draft(draft.core).net.intents()) {
        const name = `${table} ${keyText(key)}`;
        if (op !== 'u') covered.set(name, undefined);
        else if (!covered.has(name) || covered.get(name) !== undefined)
          covered.set(name, new Set([...(covered.get(name) ?? []), ...Object.keys(now)]));
      }
    }
    return covered;
  }
}

/** Checks tables, columns and the owners of rows. The server does not reveal the other conditions of a role. */
function mayWrite({ user, role, writes = {} }: Sender, [op, name, key, now]: Change, core: Core): boolean {
  if (role === 'editor' || role === 'owner') return true;
  const table = core.tables.get(name);
  if (!Object.hasOwn(writes, name) || table?.key.length !== key.length) return false;
  const { change, owners } = writes[name]!;
  if (change !== null && (op !== 'u' || !Object.keys(now).every((column) => change.includes(column)))) return false;
  // An insert is shown in place of a row with the same key.
  const before = core.row(name, key);
  const after = op === 'd' || (op === 'u' && before === undefined) ? undefined : { ...before, ...now };
  return owners.every((column) =>
    table.key.includes(column)
      ? key[table.key.indexOf(column)] === user
      : [before, after].every((cells) => cells === undefined || cells[column] === user),
  );
}

function keyOf(covered: Map<string, Set<string> | undefined>): string {
  return JSON.stringify([...covered].map(([name, columns]) => [name, columns && [...columns]]));
}

function withoutCovered(change: Change, covered: Map<string, Set<string> | undefined>): Change | undefined {
  const name = `${change[1]} ${keyText(change[2])}`;
  if (!covered.has(name)) return change;
  const columns = covered.get(name);
  if (columns === undefined || change[0] !== 'u') return undefined;
  const now = Object.fromEntries(Object.entries(change[3]).filter(([column]) => !columns.has(column)));
  return Object.keys(now).length === 0 ? undefined : ['u', change[1], change[2], now, change[4]];
}
