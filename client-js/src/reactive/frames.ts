/**
 * Callbacks with `when: 'frame'`: called at most once per animation frame, with the newest value and origin and all
 * paths since the last call, and only if the value differs from the last one.
 */
import type { ChangeInfo } from '../api.js';
import { sameTree } from './difference.js';

type Notify = (value: unknown, info: ChangeInfo) => void;

export class Frames {
  private readonly waiting = new Map<Paced, { value: unknown; info: ChangeInfo }>();
  private asked = false;

  /** `frame` calls back before the next animation frame. */
  constructor(private readonly frame: (fn: () => void) => unknown) {}

  /** `guarded` runs a callback and reports its exceptions. */
  paced(callback: Notify, guarded: (fn: () => void) => void): Paced {
    return new Paced(this, callback, guarded);
  }

  wait(paced: Paced, value: unknown, info: ChangeInfo): void {
    const before = this.waiting.get(paced);
    const paths = before === undefined ? info.paths : [...new Set([...before.info.paths, ...info.paths])];
    this.waiting.set(paced, { value, info: { ...info, paths } });
    if (this.asked) return;
    this.asked = true;
    this.frame(() => this.flush());
  }

  forget(paced: Paced): void {
    this.waiting.delete(paced);
  }

  clear(): void {
    this.waiting.clear();
  }

  private flush(): void {
    this.asked = false;
    const due = [...this.waiting.keys()];
    for (const paced of due) {
      // An earlier callback may have removed this one.
      const update = this.waiting.get(paced);
      this.waiting.delete(paced);
      if (update !== undefined) paced.notify(update.value, update.info);
    }
  }
}

export class Paced {
  /** The value of the last call, or `NOTHING` if values are not kept. */
  private last: unknown = NOTHING;

  constructor(
    private readonly frames: Frames,
    private readonly callback: Notify,
    private readonly guarded: (fn: () => void) => void,
  ) {}

  readonly first = (value: unknown): void => void (this.last = value);
  readonly later: Notify = (value, info) => this.frames.wait(this, value, info);

  notify(value: unknown, info: ChangeInfo): void {
    if (this.last !== NOTHING && sameTree(this.last as never, value as never)) return;
    if (this.last !== NOTHING) this.last = value;
    this.guarded(() => this.callback(value, info));
  }

  end(): void {
    this.frames.forget(this);
  }
}

const NOTHING = Symbol('nothing');
