/** Carries the messages of one connection between a store and the server. */

/** The sending side of one connection: a WebSocket, or the way through the user's leading window. */
export interface Transport {
  /** Call it only after `opened`. Messages arrive in order; if one is lost, `closed` follows. */
  send(text: string): void;
  /** Number of bytes that were passed to `send` and not transmitted yet. */
  readonly unsentBytes: number;
  /** Ends the connection. The listener is not called any more. Further calls do nothing. */
  close(): void;
}

/** The receiving side of a transport. It is never called before `OpenTransport` has returned. */
export interface TransportListener {
  /** Messages can be sent from now on. */
  opened(): void;
  /** A message of the server. */
  received(text: string): void;
  /** The connection has failed or was ended by the server. */
  closed(): void;
  /** Nothing has failed, but the store must close this transport and open another one without a delay. */
  reconnect(): void;
}

/** Starts to connect to the URL of a project's websocket. */
export type OpenTransport = (url: string, listener: TransportListener) => Transport;

/** The part of the WebSocket API that the client uses. */
export interface Socket {
  /** Sends a text message. Only called while the socket is open. */
  send(text: string): void;
  /** Number of bytes that were passed to `send` and not transmitted yet. */
  readonly bufferedAmount?: number;
  /** Code and reason as in RFC 6455. `onclose` follows. */
  close(code?: number, reason?: string): void;
  /** The socket is open. */
  onopen: (() => void) | null;
  /** A message was received. `data` is text. */
  onmessage: ((event: { data: unknown }) => void) | null;
  /** The socket was closed for any reason. No events follow. */
  onclose: ((event: { code: number; reason: string }) => void) | null;
  /** An error occurred. `onclose` follows. */
  onerror: ((event: unknown) => void) | null;
}

/** RFC 6455 section 7.4.1. */
const NORMAL_CLOSURE = 1000;

export class SocketTransport implements Transport {
  private isClosed = false;

  constructor(
    private readonly socket: Socket,
    listener: TransportListener,
  ) {
    socket.onopen = () => this.isClosed || listener.opened();
    // `readMessage` rejects binary data.
    socket.onmessage = ({ data }) => this.isClosed || listener.received(data as string);
    socket.onclose = () => this.isClosed || listener.closed();
    // Every error is followed by a close event. Without a handler, `ws` would throw it.
    socket.onerror = () => undefined;
  }

  get unsentBytes(): number {
    return this.socket.bufferedAmount ?? 0;
  }

  send(text: string): void {
    try {
      this.socket.send(text);
    } catch {
      // The socket is closing. `onclose` follows, and the store sends everything again.
    }
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    try {
      this.socket.close(NORMAL_CLOSURE, '');
    } catch {
      // The socket was never opened.
    }
  }
}
