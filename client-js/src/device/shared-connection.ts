/**
 * One connection to the server for all windows of a user (SPEC B13, B14, B15).
 *
 * Every window first connects by itself, so the server checks its token and sends the commits that it lacks. One window
 * is the leader. As soon as another one has the same rows and rights and no unanswered mutation, it closes its socket
 * and follows: it sends and receives through the leader. If anything happens to the leader or its socket, the followers
 * connect by themselves again. For a store, that is an ordinary reconnect, so no edit depends on the election.
 */
import type { MutationId, Presence, Tree } from '../api.js';
import type { LiveStore } from '../store/store.js';
import { NamedTimers } from '../sync/named-timers.js';
import type { Platform } from '../sync/platform.js';
import { senderOf } from '../sync/server-messages.js';
import { isNewer, type SharedRevision } from '../sync/revision.js';
import type { Transport, TransportListener } from '../sync/transport.js';
import { SharedPresence } from './shared-presence.js';

/** Milliseconds between two heartbeats. They are counted instead of timed, because this window may have been asleep. */
const HEARTBEAT = 500;
const MAX_MISSED = 4;

/**
 * A window's claim to lead with one socket; the newest claim wins. `id` is the client id that other users see. It passes
 * from leader to leader, so the server ends the session of a frozen leader when the next one connects.
 */
type Claim = SharedRevision;

export type ConnectionMessage =
  /** `wantsOffer`: the sender still has a socket of its own. */
  | { type: 'heartbeat'; wantsOffer: boolean }
  /** A window that is in the `state` of the offer can follow from this message on. */
  | { type: 'leader'; claim: Claim; offer?: { state: string; peers: Presence['peers'] } }
  | { type: 'resigned'; claim: Claim }
  | { type: 'to server' | 'from server'; claim: Claim; text: string }
  | { type: 'presence'; state: Tree }
  | { type: 'signal'; topic: string; data: unknown };

/** One connection, as the store sees it. */
interface Session {
  listener: TransportListener;
  /** The socket to the server; closed while this window follows. */
  direct: Transport;
  role: 'connecting' | 'alone' | 'leader' | 'follower';
  isWelcomed?: boolean;
  /** Some parts of a large commit have arrived, but not all. */
  isInCommit?: boolean;
  hasFollowers?: boolean;
}

export class SharedConnection {
  private session: Session | undefined;
  private leader: Claim | undefined;
  /** The highest counter of all claims, and the id of the last leader. */
  private counter = 0;
  private id: string;
  private missed = 0;
  /** The store has given up on the leader's socket. A hidden leader, whose timers are slow, may not notice the fault. */
  private mustLead = false;
  private readonly client: string;
  private readonly presence: SharedPresence;
  private readonly timers: NamedTimers;

  constructor(
    private readonly store: LiveStore,
    private readonly platform: Platform,
    private readonly post: (message: ConnectionMessage) => void,
  ) {
    this.id = this.client = store.outbox.client;
    this.timers = new NamedTimers(platform.timers);
    this.presence = new SharedPresence(
      platform.timers,
      () => store.connection.limits.presence,
      (state) => this.forward(JSON.stringify({ type: 'presence', state })),
    );
  }

  /** An `OpenTransport`. The store closes each transport before it opens the next one. */
  open(url: string, listener: TransportListener): Transport {
    const direct = this.platform.transport(url, {
      opened: () => listener.opened(),
      received: (text) => this.receive(session, text),
      closed: () => listener.closed(),
      reconnect: () => listener.reconnect(),
    });
    const session: Session = { listener, direct, role: 'connecting' };
    this.session = session;
    // Competing claims are usually settled before the socket is open.
    if (this.leader === undefined || this.mustLead)
      this.leader = { id: this.id, counter: ++this.counter, client: this.client };
    this.mustLead = false;
    this.announce();
    return {
      send: (text) => this.send(session, text),
      get unsentBytes() {
        return direct.unsentBytes;
      },
      close: () => this.close(session),
    };
  }

  /** Handles a message of the window `from`. */
  handle(message: ConnectionMessage, from: string): void {
    const { session, leader, store } = this;
    if (from === leader?.client) this.missed = 0;
    switch (message.type) {
      case 'heartbeat':
        return this.announce(message.wantsOffer);
      case 'leader':
        return this.receiveClaim(message);
      case 'presence':
        return this.presence.set(from, message.state);
      case 'signal':
        this.forward(JSON.stringify(message));
        return store.signalled(message.topic, message.data, from, senderOf(store.status));
    }
    if (message.claim.client !== leader?.client || message.claim.counter !== leader.counter) return;
    if (message.type === 'resigned') this.changeLeader(undefined);
    else if (message.type === 'to server') this.forward(message.text);
    else if (session?.role === 'follower') this.receive(session, message.text);
  }

  windowOpened(): void {
    this.announce();
    const state = this.presence.get(this.client);
    if (state !== undefined) this.post({ type: 'presence', state });
  }

  windowClosed(client: string): void {
    this.presence.set(client, undefined);
    if (client === this.leader?.client) this.changeLeader(undefined);
  }

  private get ownClaim(): Claim | undefined {
    return this.leader?.client === this.client ? this.leader : undefined;
  }

  /** Equal in windows to which the server would send the same messages from now on. */
  private get state(): string | undefined {
    const { user, role, rules, scope } = this.store.status;
    return this.session?.isWelcomed && !this.session.isInCommit
      ? JSON.stringify([{ ...this.store.position(), loaded: undefined }, user, role, rules, scope])
      : undefined;
  }

  private send(session: Session, text: string): void {
    const message = JSON.parse(text) as
      | { type: 'hello' | 'push' | 'ping' | 'auth' }
      | Extract<ConnectionMessage, { type: 'presence' | 'signal' }>;
    switch (message.type) {
      case 'hello':
        session.role = this.ownClaim ? 'leader' : 'alone';
        // The id of this window may be the one that the leader uses.
        return session.direct.send(
          JSON.stringify({ ...message, client: this.ownClaim?.id ?? this.platform.randomHex(32) }),
        );
      case 'presence':
        this.post(message);
        return this.presence.set(this.client, message.state);
      case 'signal':
        this.post(message);
        return this.forward(text);
    }
    if (session.role !== 'follower') session.direct.send(text);
    // The leader renews its own token.
    else if (message.type !== 'auth') this.post({ type: 'to server', claim: this.leader!, text });
  }

  /** Sends a message to the server if this window leads. */
  private forward(text: string): void {
    if (this.session?.role === 'leader' && this.session.isWelcomed) this.session.direct.send(text);
  }

  private receive(session: Session, text: string): void {
    const { outbox } = this.store;
    const { listener } = session;
    const { type, id, from, code, part, of } = envelopeOf(text);
    if (session.role === 'leader') {
      // A window that lost the election has connected later than this one, or another user has taken the id.
      if (type === 'goodbye' && (code === 'replaced' || code === 'foreign_client')) {
        if (code === 'foreign_client') this.id = this.platform.randomHex(32);
        return listener.closed();
      }
      // The tokens and rows of the followers may get another answer, so they ask for themselves.
      if (session.hasFollowers && type === 'rights') return listener.reconnect();
      if (session.hasFollowers && type !== 'goodbye' && type !== 'reset')
        this.post({ type: 'from server', claim: this.leader!, text });
    }
    if ((type === 'committed' || type === 'no_op' || type === 'rejected') && id && !outbox.isSent(id)) return;
    // Signals of this user's windows have arrived directly.
    if (type === 'signal' && from === this.id) return;
    if (type === 'commits') session.isInCommit = part !== of;
    session.isWelcomed ||= type === 'welcome';
    listener.received(text);
    if (type !== 'welcome' || session !== this.session) return;
    this.missed = 0;
    if (session.role === 'leader') this.presence.publish();
    else this.heartbeat(session);
  }

  private close(session: Session): void {
    if (session !== this.session) return;
    const claim = this.ownClaim;
    this.session = undefined;
    this.mustLead = session.role === 'follower';
    this.timers.cancelAll();
    if (claim !== undefined) {
      this.leader = undefined;
      this.post({ type: 'resigned', claim });
    }
    session.direct.close();
  }

  private heartbeat(session: Session): void {
    if (this.leader === undefined || this.missed++ >= MAX_MISSED) return this.changeLeader(undefined);
    this.post({ type: 'heartbeat', wantsOffer: session.role === 'alone' });
    this.timers.set('heartbeat', HEARTBEAT, () => this.heartbeat(session));
  }

  private announce(withOffer = false): void {
    const claim = this.ownClaim;
    const state = withOffer ? this.state : undefined;
    if (claim === undefined) return;
    if (state !== undefined) this.session!.hasFollowers = true;
    this.post({
      type: 'leader',
      claim,
      ...(state !== undefined && { offer: { state, peers: this.store.presence.peers } }),
    });
  }

  private receiveClaim({ claim, offer }: Extract<ConnectionMessage, { type: 'leader' }>): void {
    const { leader, store } = this;
    this.counter = Math.max(this.counter, claim.counter);
    store.outbox.know(claim.id);
    if (leader !== undefined && isNewer(leader, claim)) return this.announce();
    if (leader === undefined || isNewer(claim, leader)) this.changeLeader(claim);
    const { session } = this;
    if (session?.role !== 'alone' || offer === undefined || offer.state !== this.state || store.outbox.size > 0) return;
    session.role = 'follower';
    session.direct.close();
    store.presence.replace(offer.peers);
  }

  /** Without a new leader, this window reconnects in order to lead. */
  private changeLeader(claim: Claim | undefined): void {
    const { role, isWelcomed, listener } = this.session ?? {};
    if (this.ownClaim) this.post({ type: 'resigned', claim: this.ownClaim });
    this.leader = claim;
    this.id = claim?.id ?? this.id;
    this.missed = 0;
    if (role === 'leader' || role === 'follower' || (isWelcomed && claim === undefined)) listener?.reconnect();
    this.mustLead = false;
  }
}

/** The fields that decide which windows get a message of the server. */
function envelopeOf(text: string): {
  type?: string;
  id?: MutationId;
  from?: string;
  code?: string;
  part?: number;
  of?: number;
} {
  try {
    return { ...(JSON.parse(text) as object) };
  } catch {
    // The store reports it.
    return {};
  }
}
