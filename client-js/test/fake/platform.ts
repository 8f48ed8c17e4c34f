/** A controlled environment: a clock that tests advance, and sockets that end in a fake server. */
import type { Platform } from '../../src/sync/platform.js';
import type { Socket } from '../../src/sync/transport.js';

export class Clock {
  time = 1_000_000;
  /** How far the user has moved the system clock, in milliseconds. */
  offset = 0;
  private readonly scheduled = new Set<{ at: number; fn: () => void }>();

  readonly timers = {
    now: (): number => this.time + this.offset,
    elapsed: (): number => this.time,
    random: (): number => 0.5,
    after: (ms: number, fn: () => void): (() => void) => {
      const entry = { at: this.time + ms, fn };
      this.scheduled.add(entry);
      return () => void this.scheduled.delete(entry);
    },
  };

  /** Runs the timers that are due within this many milliseconds, in order. */
  async advance(ms: number): Promise<void> {
    const end = this.time + ms;
    for (let due = this.next(end); due !== undefined; due = this.next(end)) {
      this.time = Math.max(this.time, due.at);
      this.scheduled.delete(due);
      due.fn();
      for (let i = 0; i < 5; i++) await nextTask();
    }
    this.time = end;
  }

  private next(end: number): { at: number; fn: () => void } | undefined {
    return [...this.scheduled].filter((entry) => entry.at <= end).sort((a, b) => a.at - b.at)[0];
  }
}

/** Lets pending promises and messages complete. */
export async function nextTask(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}

export class FakeSocket implements Socket {
  onopen: (() => void) | null = null;
  onmessage: ((event: { data: unknown }) => void) | null = null;
  onclose: ((event: { code: number; reason: string }) => void) | null = null;
  onerror: ((event: unknown) => void) | null = null;
  open = true;

  constructor(
    private readonly onSend: (text: string) => void,
    private readonly onClose: () => void,
  ) {}

  send(text: string): void {
    // Like a WebSocket, it discards messages after it is closed.
    if (this.open) this.onSend(text);
  }

  close(): void {
    this.open = false;
    this.onClose();
  }
}

let counter = 0;

export function fakePlatform(clock: Clock, rest: Pick<Platform, 'fetch' | 'socket'>): Partial<Platform> {
  return {
    ...rest,
    timers: clock.timers,
    idle: () => undefined,
    awake: () => () => undefined,
    randomHex: (digits) => (++counter).toString(16).padStart(digits, '0'),
  };
}
