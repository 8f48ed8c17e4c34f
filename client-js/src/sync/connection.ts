/**
 * The connection to the server: connects, reconnects and resumes the changefeed.
 *
 * It does not interpret rows. Messages go to the listener. If it throws, or a message contradicts earlier ones, the
 * local rows do not match the server's, and `reload` is called.
 */
import type { Connection, RowSelection, Sender, Status, Tree } from '../api.js';
import type { ServerCommit } from '../core/core-types.js';
import { StoreError, report } from '../errors.js';
import { NamedTimers } from './named-timers.js';
import { Backoff } from './backoff.js';
import { IncomingFeed } from './feed.js';
import { INVALID_LINK, isLink } from './link-token.js';
import type { Http } from './http.js';
import {
  canEdit,
  readMessage,
  type Answer,
  type CommitBatch,
  type FromServer,
  type Limits,
  type Welcome,
  type Identity,
} from './server-messages.js';
import type { Outbox } from './outbox.js';
import type { Platform } from './platform.js';
import { PushSender } from './push-sender.js';
import { timeLeft } from './token.js';
import type { Transport } from './transport.js';

/** What `hello` says about the rows that the store has. */
export interface FeedPosition {
  cursor: number;
  digest: string;
  epoch: string;
  contract: string;
  only?: RowSelection | undefined;
  /** `FileScope.signature`. */
  loaded?: string | undefined;
}

export interface ConnectionListener {
  /** The position at which the changefeed should continue. */
  position(): FeedPosition;
  /** Whether the local rows and edits may be used by this user. */
  accepts(identity: Identity): boolean;
  /** The authenticated user and their rights, after connecting and whenever they change. */
  welcome(identity: Identity): void;
  /**
   * `digest`: digest of the server's log after these commits. `text`: the message that contained them. `to`: only in the
   * feed of a scope, the version that is reached, also without any commits.
   */
  commits(commits: ServerCommit[], digest: string, text: string, to?: number): void;
  /** An answer outside the changefeed. It may be for a commit that the feed has passed or cannot deliver. */
  answered(answer: Answer): void;
  peersChanged(peers: Record<string, Tree>, users: Record<string, Sender>): void;
  signalled(topic: string, data: unknown, from: string, by: Sender): void;
  state(connection: Connection, error: Status['error']): void;
  /** The local rows may not match the server's and must be loaded again. The connection is paused. */
  reload(reason: Error): void;
}

/** Errors that would occur again after a reconnect. */
const FATAL_CODES = new Set(['forbidden', 'not_found', 'protocol', 'replaced', 'foreign_client']);
const WELCOME_TIMEOUT_MS = 15_000;
/** Milliseconds of silence before a ping, and the initial time limit for its answer. */
const PING_INTERVAL_MS = 5_000;
const PONG_TIMEOUT_MS = 5_000;
const MAX_PONG_TIMEOUT_MS = 40_000;
/** If a timer fires later than this, the page was asleep or busy, and the silence says nothing about the server. */
const TIMER_SLACK_MS = 500;
const RENEW_MARGIN_MS = 30_000;
/** The least pause between calls of the token function. The server accepts a token for 30 s after it expires. */
const RENEW_PAUSE_MS = 10_000;
/** Timers are limited to 31 bits. */
const MAX_TIMER_MS = 86_400_000;

export class ServerConnection {
  /** Undefined while there is no connection. */
  private transport: Transport | undefined;
  private welcomed = false;
  private running = false;
  private incoming: IncomingFeed | undefined;
  private goodbye: Extract<FromServer, { type: 'goodbye' }> | undefined;
  private lastReceived = 0;
  private pongTimeout = PONG_TIMEOUT_MS;
  private tokenWasRejected = false;
  private usesLink = false;
  /** The user who could edit through this connection. */
  private editor: string | undefined;
  private cleanup: (() => void)[] = [];
  private readonly backoff: Backoff;
  private readonly timers: NamedTimers;
  private readonly sender: PushSender;

  constructor(
    private readonly platform: Pick<Platform, 'transport' | 'timers' | 'awake' | 'offline'>,
    private readonly http: Http,
    private readonly project: string,
    private readonly outbox: Outbox,
    private readonly listener: ConnectionListener,
  ) {
    this.backoff = new Backoff(() => platform.timers.random());
    this.timers = new NamedTimers(platform.timers);
    const connection = this;
    const wire = {
      get live() {
        return connection.welcomed;
      },
      send: (text: string) => this.send(text),
      answered: (answer: Answer) => listener.answered(answer),
      cursor: () => listener.position().cursor,
      overQuota: (error: Status['error']) => {
        if (this.welcomed) listener.state('online', error);
      },
    };
    this.sender = new PushSender(outbox, wire, http, project, this.timers, this.backoff);
  }

  get limits(): Limits {
    return this.sender.limits;
  }

  start(): void {
    if (this.running) return;
    this.running = true;
    this.cleanup = [this.platform.awake(() => this.wake()), this.platform.offline(() => this.onOffline())];
    void this.connect();
  }

  /** Closes the connection and does not reconnect until `start`. */
  pause(): void {
    this.running = false;
    this.cleanup.forEach((unsubscribe) => unsubscribe());
    this.drop();
  }

  /** Sends a message if connected. Returns whether it was. */
  sendMessage(message: Record<string, unknown>): boolean {
    if (this.welcomed) this.send(JSON.stringify(message));
    return this.welcomed;
  }

  /** Sends mutations that wait in the outbox. */
  flush(): void {
    this.sender.flush();
  }

  private async connect(): Promise<void> {
    this.listener.state('connecting', undefined);
    try {
      const token = await this.http.token();
      if (this.running && this.transport === undefined) this.open(token);
    } catch (error) {
      this.retry({ code: 'unreachable', message: String(error) });
    }
  }

  private open(token: string | undefined): void {
    const url = `${this.http.servers.base.replace(/^http/, 'ws')}/v1/projects/${encodeURIComponent(this.project)}/live`;
    this.goodbye = undefined;
    this.usesLink = isLink(token);
    this.transport = this.platform.transport(url, {
      opened: () => this.hello(token),
      received: (text) => this.receive(text),
      closed: () => this.lost(),
      reconnect: () => {
        this.drop();
        void this.connect();
      },
    });
    this.timers.set('watch', WELCOME_TIMEOUT_MS, () => this.lost());
  }

  private hello(token: string | undefined): void {
    const position = this.listener.position();
    this.incoming = new IncomingFeed(position.cursor);
    this.sender.restart();
    this.send(
      JSON.stringify({
        type: 'hello',
        protocol: 1,
        client: this.outbox.client,
        ...position,
        token,
      }),
    );
    this.renewLater(token);
  }

  private receive(text: string): void {
    this.lastReceived = this.platform.timers.elapsed();
    try {
      const message = readMessage(text);
      if (this.welcomed || BEFORE_WELCOME.has(message.type)) this.handle(message, text);
      else throw new StoreError('reset', `expected \`welcome\`, got \`${message.type}\``);
    } catch (error) {
      this.pause();
      this.listener.reload(error as Error);
    }
  }

  private handle(message: FromServer, text: string): void {
    switch (message.type) {
      case 'welcome':
        return this.accept(message);
      case 'rights':
        return this.listener.welcome(message.identity);
      case 'commits':
        return this.commits(this.incoming!.commits(message), text);
      case 'part': {
        const assembled = this.incoming!.part(message);
        return assembled && this.commits(assembled.batch, assembled.text);
      }
      case 'accepted':
        return this.sender.answered(message.answer);
      case 'rejected':
        return this.sender.rejected(message);
      case 'reset':
        throw new StoreError('reset', message.reason);
      case 'presence':
        return this.listener.peersChanged(message.peers, message.users);
      case 'signal':
        return this.listener.signalled(message.topic, message.data, message.from, message.by);
      case 'goodbye':
        this.goodbye = message;
        return;
      case 'pong':
      case 'unknown':
        return;
    }
  }

  private accept(welcome: Welcome): void {
    const { epoch, cursor } = this.listener.position();
    if (welcome.project !== this.project)
      throw new StoreError('reset', `the server answered for project ${welcome.project}`);
    if (welcome.epoch !== epoch) throw new StoreError('reset', 'the log of the project was replaced');
    if (welcome.version < cursor)
      throw new StoreError(
        'reset',
        `the server is at version ${welcome.version}, behind the ${cursor} that it sent before`,
      );
    const { user } = welcome.identity;
    if ((this.editor ?? user) !== user || !this.listener.accepts(welcome.identity)) {
      // Otherwise, the unsent edits of one user would be sent in the name of another one.
      this.goodbye = {
        type: 'goodbye',
        code: 'foreign_client',
        message: 'another user has logged in; load the page again',
        retryAfter: 0,
      };
      return this.lost();
    }
    if (canEdit(welcome.identity)) this.editor = user;
    this.sender.limits = welcome.limits;
    this.welcomed = true;
    this.tokenWasRejected = false;
    this.watch();
    this.listener.welcome(welcome.identity);
    this.listener.state('online', undefined);
    this.sender.progressed();
  }

  private commits({ commits, digest, span }: CommitBatch, text: string): void {
    if (commits.length === 0 && span?.from === span?.to) return;
    this.listener.commits(commits, digest, text, span?.to);
    this.sender.progressed();
  }

  private lost(): void {
    const { goodbye } = this;
    this.drop();
    if (!this.running) return;
    this.http.servers.next();
    const error = {
      code: goodbye?.code ?? 'unreachable',
      message: goodbye?.message || 'the connection to the server was lost',
    };
    const unauthenticated = goodbye?.code === 'unauthenticated';
    if (this.usesLink && (unauthenticated || goodbye?.code === 'not_found')) {
      // Another link would be another user, so a new token does not help.
      this.listener.state('offline', { ...INVALID_LINK });
    } else if (unauthenticated && this.http.canRenewToken && !this.tokenWasRejected) {
      this.tokenWasRejected = true;
      void this.connect();
    } else if (
      goodbye !== undefined &&
      (FATAL_CODES.has(goodbye.code) || (unauthenticated && !this.http.canRenewToken))
    ) {
      this.listener.state('offline', error);
    } else this.retry(error, goodbye?.retryAfter);
  }

  private retry(error: NonNullable<Status['error']>, atLeast = 0): void {
    if (!this.running) return;
    this.drop();
    this.listener.state('offline', error);
    this.timers.set('retry', this.backoff.next(atLeast), () => void this.connect());
  }

  private wake(): void {
    if (!this.timers.has('retry')) return;
    this.timers.cancel('retry');
    this.backoff.reset();
    void this.connect();
  }

  /**
   * The browser reports that the device is offline. Reconnecting immediately also finds a server that runs on the
   * device itself.
   */
  private onOffline(): void {
    if (this.transport !== undefined) this.retry({ code: 'unreachable', message: 'this device has no network' });
  }

  /** Connections can die silently, so the server gets a ping after a period of silence. */
  private watch(): void {
    const silent = this.platform.timers.elapsed() - this.lastReceived;
    if (silent >= PING_INTERVAL_MS) this.ping();
    else this.timers.set('watch', PING_INTERVAL_MS - silent, () => this.watch());
  }

  /**
   * Only an unanswered ping means that the server is gone. If much data is being sent or received, the ping may just be
   * delayed; the next connection therefore has twice the time limit.
   */
  private ping(): void {
    const sentAt = this.platform.timers.elapsed();
    const unsent = this.transport?.unsentBytes ?? 0;
    this.sendMessage({ type: 'ping' });
    this.timers.set('watch', this.pongTimeout, () => {
      const isLate = this.platform.timers.elapsed() - sentAt > this.pongTimeout + TIMER_SLACK_MS;
      if (this.lastReceived >= sentAt) return this.watch();
      if (isLate || (this.transport?.unsentBytes ?? 0) < unsent) return this.ping();
      this.pongTimeout = Math.min(2 * this.pongTimeout, MAX_PONG_TIMEOUT_MS);
      this.lost();
    });
  }

  private renewLater(token: string | undefined, isNew = false): void {
    const left = timeLeft(token, this.platform.timers.now(), isNew);
    if (left === undefined || !this.http.canRenewToken) return;
    const wait = Math.max(left - RENEW_MARGIN_MS, RENEW_PAUSE_MS);
    if (wait > MAX_TIMER_MS) this.timers.set('renew', MAX_TIMER_MS, () => this.renewLater(token));
    else this.timers.set('renew', wait, () => void this.renew(token));
  }

  /** The libraries of login services return the same token until shortly before it expires, so this keeps asking. */
  private async renew(current: string | undefined): Promise<void> {
    const { transport } = this;
    const token = await this.http.token().catch((error) => void report(error));
    if (this.transport !== transport) return;
    if (token && token !== current && this.sendMessage({ type: 'auth', token })) this.renewLater(token, true);
    else this.timers.set('renew', RENEW_PAUSE_MS, () => void this.renew(current));
  }

  private send(text: string): void {
    this.transport?.send(text);
  }

  private drop(): void {
    const { transport } = this;
    this.transport = undefined;
    this.welcomed = false;
    this.timers.cancelAll();
    transport?.close();
  }
}

const BEFORE_WELCOME = new Set(['welcome', 'goodbye', 'pong', 'unknown', 'reset']);
