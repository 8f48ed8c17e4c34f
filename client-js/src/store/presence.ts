/** Presence: the latest state of each client. Our own state is sent at a limited rate. */
import type { Presence, Sender, Tree, Unsubscribe } from '../api.js';
import type { Clients } from '../core/core-types.js';
import { mustFit } from '../sync/text.js';
import { Callbacks } from '../callbacks.js';
import { Throttle } from './throttle.js';
import type { Timers } from '../sync/timers.js';

type Peers = Presence['peers'];

/** Minimum milliseconds between two updates of our state. */
const MIN_INTERVAL = 40;
const VISITOR: Sender = { role: 'reader', canEdit: false };

export class StorePresence implements Presence {
  peers: Peers = new Map();
  private readonly callbacks = new Callbacks<[Peers]>();
  private mine: Tree | undefined;
  private readonly pace: Throttle;

  constructor(
    timers: Timers,
    /** The ids of this client and of the user's other windows. */
    private readonly own: Clients,
    /** Sends a message if the store is connected. */
    sendMessage: (message: Record<string, unknown>) => boolean,
    private readonly limit: () => number,
  ) {
    this.pace = new Throttle(timers, MIN_INTERVAL, () => sendMessage({ type: 'presence', state: this.mine }));
  }

  set(state: Tree): void {
    mustFit('presence', state, this.limit());
    this.mine = state;
    this.pace.nowOrSoon();
  }

  subscribe(callback: (peers: Peers) => void): Unsubscribe {
    return this.callbacks.add(callback);
  }

  /** After a reconnect, the server sends all peers again and does not know our state. */
  welcome(): void {
    this.replace();
    if (this.mine !== undefined) this.pace.now();
  }

  received(states: Record<string, Tree>, users: Record<string, Sender>): void {
    const peers = new Map(this.peers);
    for (const [client, state] of Object.entries(states)) {
      if (state === null || this.own.has(client)) peers.delete(client);
      else peers.set(client, { ...(users[client] ?? VISITOR), state });
    }
    this.replace(peers);
  }

  close(): void {
    this.pace.cancel();
    this.callbacks.clear();
  }

  /** Without a connection, no peers are shown. */
  replace(peers: Peers = new Map()): void {
    if (this.peers.size === 0 && peers.size === 0) return;
    this.peers = peers;
    this.callbacks.emit(peers);
  }
}
