/**
 * Shared drafts: other users can see a draft while it changes. Its changes are sent as signals, are never stored, and
 * are never written by the clients that show them.
 */
import type { Draft, Presence, Sender, SharedDrafts, Store, Unsubscribe } from '../api.js';
import { decodeChange, withoutOldValues, type WireChange, WireError } from '../capture/wire.js';
import { changedPaths } from '../paths/build-paths.js';
import type { Core } from '../core/core.js';
import type { Change, Overlay } from '../core/core-types.js';
import { invalid } from '../errors.js';
import { Callbacks } from '../callbacks.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { LocalDraft } from './draft.js';
import { createOverlay } from './overlay.js';

const TOPIC = 'sharelite draft';
/** Minimum milliseconds between two messages of a draft, for each `THROTTLE_BYTES` of its size. */
const THROTTLE_MS = 40;
const THROTTLE_BYTES = 16 * 1024;
/** Room in a signal for everything but the changes. */
const ENVELOPE_BYTES = 256;
/** How much of one user's drafts is shown, and the part of the page's time that showing all drafts may take. */
const MAX_DRAFTS = 50;
const MAX_ROWS = 2500;
const TIME_SHARE = 0.25;
/**
 * Drafts are sent again at this interval for clients that have joined since. After `EXPIRE_MS` without a message, a
 * draft is hidden.
 */
const RESEND_MS = 3000;
const EXPIRE_MS = 10_000;

/**
 * Without `changes`, the draft is closed. Clients hide it when they have reached `version`, so the saved values appear
 * first.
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
  let sent = fitting([], 0);
  let cancelTimer: (() => void) | undefined;
  const publish = (): void => {
    cancelTimer?.();
    if (store.status.connection === 'closed') return;
    lastSent = host.timers.elapsed();
    cancelTimer = host.timers.after(RESEND_MS, publish);
    const changes = draft.open ? host.localDrafts.preview(draft) : draft.lastPreview;
    const next = fitting(changes, host.connection.limits.signal);
    // A single row that has outgrown a signal stays as it was last sent.
    if (next.changes.length > 0 || changes.length === 0) sent = next;
    broadcast(store, { draft: id, changes: sent.changes });
  };
  const schedulePublish = (): void => {
    if (!draft.open) return void (draft.state === 'sending' ? undefined : stop());
    cancelTimer?.();
    const pause = THROTTLE_MS * Math.ceil(sent.bytes / THROTTLE_BYTES);
    cancelTimer = host.timers.after(Math.max(0, lastSent + pause - host.timers.elapsed()), publish);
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

/** The changes that fit into a signal, and their size in bytes. */
function fitting(all: readonly WireChange[], maxBytes: number): { changes: WireChange[]; bytes: number } {
  const encoder = new TextEncoder();
  const changes: WireChange[] = [];
  let bytes = ENVELOPE_BYTES;
  // The old values may be from a time when this user could read more.
  for (const change of all.slice(0, MAX_ROWS).map(withoutOldValues)) {
    const size = encoder.encode(JSON.stringify(change)).length + 1;
    if (bytes + size > maxBytes) continue;
    changes.push(change);
    bytes += size;
  }
  return { changes, bytes };
}

function broadcast(store: Store, message: Message): void {
  store.signal(TOPIC, message);
}

/**
 * Shows the drafts that other users share. The values of this user's own drafts stay visible. Transactions, also those
 * of drafts, do not see shared drafts: a row that exists only in one cannot be updated.
 */
export function showDrafts(store: Store): SharedDrafts {
  return new RemoteDrafts(store, pluginHost(store));
}

interface Layer {
  from: string;
  user: string | undefined;
  changes: Change[];
  cancelExpiry: () => void;
  /** Hide it as soon as the store has this version. */
  hideAtVersion?: number | undefined;
}

class RemoteDrafts implements SharedDrafts {
  private readonly layers = new Map<string, Layer>();
  private readonly callbacks = new Callbacks<[]>();
  private readonly cleanup: Unsubscribe[];
  private readonly setOverlay: (overlay: Overlay | undefined) => void;
  /** The peers at the last update. */
  private peers: Presence['peers'] = new Map();
  private pausedUntil = -Infinity;
  private cancelUpdate: (() => void) | undefined;

  constructor(
    private readonly store: Store,
    private readonly host: PluginHost,
  ) {
    this.setOverlay = createOverlay(host.localDrafts);
    this.cleanup = [
      store.onSignal(TOPIC, (data, from, by) => this.receive(data, from, by)),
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
    for (const { cancelExpiry } of this.layers.values()) cancelExpiry();
    this.layers.clear();
    this.update(true);
  }

  /** Any client can send a signal, so a draft is ignored if its sender may not write all of it. Others are only shown. */
  private receive(data: unknown, from: string, by: Sender): void {
    // Windows of the same user have the draft itself.
    if (this.host.channel?.clients.has(from)) return;
    const { draft, changes, version } = (data ?? {}) as Partial<Message>;
    if (typeof draft !== 'string' && typeof draft !== 'number') return;
    const name = `${from} ${draft}`;
    if (!by.canEdit) return this.removeLayer(name);
    if (!Array.isArray(changes)) return this.onDraftClosed(name, version);
    try {
      const decoded = changes.slice(0, this.roomFor(name, by.user)).map(decodeChange);
      if (decoded.length === 0) return this.removeLayer(name);
      const { core, validator } = this.host.loaded;
      if (!decoded.every((change) => mayWrite(by, change, core))) return this.removeLayer(name);
      // The server does not validate signals, and pages rely on the contract's choices, limits and patterns.
      const valid = decoded.filter(
        (change) => core.tables.get(change[1])?.key.length === change[2].length && validator.hasValidValues(change),
      );
      this.layers.get(name)?.cancelExpiry();
      const cancelExpiry = this.host.timers.after(EXPIRE_MS, () => this.removeLayer(name));
      this.layers.set(name, { from, user: by.user, changes: valid, cancelExpiry });
      this.update();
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

  /** A user can take half of the room, so that the drafts of others are still shown. */
  private roomFor(name: string, user: string | undefined): number {
    const all = [...this.layers].filter(([other]) => other !== name).map(([, layer]) => layer);
    const ofUser = all.filter((layer) => layer.user === user);
    if (all.length >= 2 * MAX_DRAFTS || ofUser.length >= MAX_DRAFTS) return 0;
    const rows = (layers: Layer[]): number => layers.reduce((sum, { changes }) => sum + changes.length, 0);
    return Math.min(2 * MAX_ROWS - rows(all), MAX_ROWS - rows(ofUser));
  }

  /** Shows the layers, after a pause if the last update was expensive. */
  private update(isUrgent = false): void {
    const { timers } = this.host;
    const start = timers.elapsed();
    this.cancelUpdate?.();
    if (start < this.pausedUntil && !isUrgent) {
      this.cancelUpdate = timers.after(this.pausedUntil - start, () => this.update());
      return;
    }
    const changes = [...this.layers.values()].flatMap((layer) => layer.changes);
    this.setOverlay(changes.length === 0 ? undefined : { kind: 'shared', changes });
    this.callbacks.emit();
    this.pausedUntil = start + (timers.elapsed() - start) / TIME_SHARE;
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
    this.update();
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
