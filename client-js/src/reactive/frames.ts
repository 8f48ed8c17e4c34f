/**
 * Callbacks with `when: 'frame'`: called at most once per animation frame, with the newest value and origin and all
 * paths since the last call, and only if the value differs from the last one.
 */
import type { ChangeInfo } from '../api.js';
import { sameTree } from './difference.js';

type Notify = (value: unknown, info: ChangeInfo) => void;

export class Frames {
  private readonly waiting = new Map<FrameCallback, { value: unknown; info: ChangeInfo }>();
  private armed = false;

  /** `frame` calls back before the next animation frame. */
  constructor(private readonly frame: (fn: () => void) => unknown) {}

  /** `guarded` runs a callback and reports its exceptions. */
  paced(callback: Notify, guarded: (fn: () => void) => void): FrameCallback {
    return new FrameCallback(this, callback, guarded);
  }

  wait(subscriber: FrameCallback, value: unknown, info: ChangeInfo): void {
    const before = this.waiting.get(subscriber);
    const paths = before === undefined ? info.paths : [...new Set([...before.info.paths, ...info.paths])];
    this.waiting.set(subscriber, { value, info: { ...info, paths } });
    if (this.armed) return;
    this.armed = true;
    this.frame(() => this.flush());
  }

  drop(subscriber: FrameCallback): void {
    this.waiting.delete(subscriber);
  }

  clear(): void {
    this.waiting.clear();
  }

  private flush(): void {
    this.armed = false;
    const due = [...this.waiting.keys()];
    for (const subscriber of due) {
      // An earlier callback may have removed this one.
      const update = this.waiting.get(subscriber);
      this.waiting.delete(subscriber);
      if (update !== undefined) subscriber.notify(update.value, update.info);
    }
  }
}

export class FrameCallback {
  /** The value of the last call, or `NOTHING` if values are not kept. */
  private last: unknown = UNSET;

  constructor(
    private readonly frames: Frames,
    private readonly callback: Notify,
    private readonly guarded: (fn: () => void) => void,
  ) {}

  readonly first = (value: unknown): void => {
    this.last = value;
  };
  readonly later: Notify = (value, info) => this.frames.wait(this, value, info);

  notify(value: unknown, info: ChangeInfo): void {
    if (this.last !== UNSET && sameTree(this.last as never, value as never)) return;
    if (this.last !== UNSET) this.last = value;
    this.guarded(() => this.callback(value, info));
  }

  end(): void {
    this.frames.drop(this);
  }
}

const UNSET = Symbol('nothing');
