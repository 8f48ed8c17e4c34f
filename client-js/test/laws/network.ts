/** The network of one user. It decides when mutations reach the server, and whether the answers come back. */
import WebSocket from 'ws';
import type { Platform, Socket } from '../../src/index.js';

interface Connection {
  held: string[];
  /** The ids of the mutations that the server got and has not answered, as JSON. */
  unanswered: string[];
}

export class Network {
  private isOffline = false;
  private allowsHttp = true;
  private holdsPushes = false;
  private losesAnswers = false;
  private readonly connections = new Map<WebSocket, Connection>();
  /** The sockets that were opened offline. They fail when the network is back, so that the store tries again. */
  private readonly stalled: Socket[] = [];
  private readonly wakeListeners = new Set<() => void>();

  readonly platform: Pick<Platform, 'socket' | 'fetch' | 'awake' | 'idle'> = {
    socket: (url) => this.connect(url),
    fetch: (url, init) => (this.allowsHttp ? fetch(url, init) : Promise.reject(new TypeError('fetch failed'))),
    awake: (wake) => {
      this.wakeListeners.add(wake);
      return () => this.wakeListeners.delete(wake);
    },
    // Most stores never write, and need not prepare for it.
    idle: () => undefined,
  };

  /** Whether the server has answered all mutations that it got, even if the answers were lost. */
  get isIdle(): boolean {
    return [...this.connections.values()].every(({ unanswered }) => unanswered.length === 0);
  }

  cut(): void {
    this.isOffline = true;
    this.allowsHttp = false;
    for (const socket of this.connections.keys()) socket.terminate();
  }

  holdPushes(): void {
    this.holdsPushes = true;
  }

  releasePushes(): void {
    this.holdsPushes = false;
    for (const [socket, { held }] of this.connections) for (const text of held.splice(0)) this.send(socket, text);
  }

  /** Drops all messages of the server. Call `cut` before `restore`, as a real connection cannot have gaps. */
  loseAnswers(): void {
    this.losesAnswers = true;
  }

  restore(): void {
    this.isOffline = false;
    this.losesAnswers = false;
    this.allowsHttp = true;
    this.releasePushes();
    for (const socket of this.stalled.splice(0)) socket.onclose?.({ code: 1006, reason: '' });
    for (const wake of [...this.wakeListeners]) wake();
  }

  /** Lets requests through for a moment, but no mutations. */
  async withHttp(requests: () => Promise<void>): Promise<void> {
    this.allowsHttp = true;
    await requests();
    this.allowsHttp = !this.isOffline;
  }

  private connect(url: string): Socket {
    const inner = this.isOffline || this.losesAnswers ? undefined : new WebSocket(url);
    const socket: Socket = {
      onopen: null,
      onmessage: null,
      onclose: null,
      onerror: null,
      send: (text) => inner && this.send(inner, text),
      close: () => inner?.close(),
    };
    if (inner === undefined) {
      this.stalled.push(socket);
      return socket;
    }
    const connection: Connection = { held: [], unanswered: [] };
    this.connections.set(inner, connection);
    inner.on('open', () => socket.onopen?.());
    inner.on('error', (error) => socket.onerror?.(error));
    inner.on('message', (bytes) => {
      const data = String(bytes);
      connection.unanswered = connection.unanswered.filter((id) => !data.includes(id));
      if (!this.losesAnswers && inner.readyState === WebSocket.OPEN) socket.onmessage?.({ data });
    });
    inner.on('close', (code, reason) => {
      this.connections.delete(inner);
      socket.onclose?.({ code, reason: String(reason) });
    });
    return socket;
  }

  private send(socket: WebSocket, text: string): void {
    if (socket.readyState !== WebSocket.OPEN) return;
    const { held, unanswered } = this.connections.get(socket)!;
    const { type, id } = JSON.parse(text) as { type: string; id?: unknown };
    if (type === 'push' && this.holdsPushes) return void held.push(text);
    if (type === 'push') unanswered.push(JSON.stringify(id));
    socket.send(text);
  }
}
