/**
 * Keeps the drafts of a user in step over all windows. After a change, a window sends the whole content of the draft,
 * at most once per frame, and the newest content wins. Closing a window closes no drafts. Every window also stores them
 * on the device, for later pages.
 */
import type { Draft, Rejection } from '../api.js';
import { decodeKey, withoutOldValues, type WireChange } from '../capture/wire.js';
import { defined } from '../defined.js';
import { StoreError } from '../errors.js';
import type { Rejected } from '../store/rejected.js';
import { LocalDraft, type DraftMessage, type StoredDraft } from './draft.js';
import type { Drafts } from './drafts.js';
import { Throttle } from '../store/throttle.js';
import { closing, isNewer, type SharedRevision } from '../sync/revision.js';
import type { LoadedProject } from '../store/loaded.js';
import type { WindowChannel } from '../store/plugin-host.js';
import type { LiveStore } from '../store/store.js';
import { on } from '../sync/platform.js';
import type { Timers } from '../sync/timers.js';

export const DRAFTS = 'drafts';
/** Asks the other windows for their open drafts. */
export const ASK = 'ask';
/** Milliseconds. */
const FRAME = 16;
/** A little less than a frame, because input is not quite regular. */
const SEND_EVERY = 14;
const STORE_EVERY = 333;

/** `stored`: the open drafts on the device. `record` stores a new state. */
export function followDrafts(
  store: LiveStore,
  channel: WindowChannel,
  stored: readonly DraftMessage[],
  record: (draft: StoredDraft) => void,
): void {
  const { localDrafts: drafts, timers } = store;
  const own = new WindowDrafts(drafts, timers, channel, store.status.client, (draft) =>
    record(withHeldValues(draft, store.loaded)),
  );
  own.restore(stored);
  const stop = on('visibilitychange')(() => own.flush());
  drafts.leaving.add(() => {
    own.flush();
    stop();
  });
}

/** Lists a stored draft that cannot be opened. Returns the state to store in its place. */
export function rejectDraft(
  rejected: Rejected,
  { shared, changes = [], contract, typed }: StoredDraft,
  reason: Rejection,
): StoredDraft {
  const mutation = { changes: changes.map(withoutOldValues), ...defined({ contract }) };
  if (changes.length > 0) rejected.add(mutation, reason, `${shared.id}/${shared.counter}`, typed);
  // A window with other rights may still have it open. Its next edit is newer than this.
  return { shared: { id: shared.id, counter: shared.counter + 1, client: '' }, state: 'cancelled' };
}

/**
 * A draft remembers the values below it, also if the user may no longer read them (SPEC B18). With a role that hides
 * something, only those of the store's present rows and columns are stored.
 */
function withHeldValues(draft: StoredDraft, { core, scope }: LoadedProject): StoredDraft {
  if (scope.readable === undefined || draft.changes === undefined) return draft;
  const changes = draft.changes.map((change): WireChange => {
    const [op, name, key, now = null, old] = change;
    const table = core.tables.get(name);
    if (op !== 'u' || table?.key.length !== key.length || !core.row(name, decodeKey(key)))
      return withoutOldValues(change);
    return [
      op,
      name,
      key,
      now,
      Object.fromEntries(Object.entries(old ?? {}).filter(([column]) => table.types.has(column))),
    ];
  });
  return { ...draft, changes };
}

class WindowDrafts {
  /** Also closed ones, so that a message that is late does not open them again. */
  private readonly known = new Map<string, LocalDraft>();
  /** The states that the other windows know. */
  private readonly sentStates = new WeakMap<LocalDraft, Draft['state']>();
  private readonly unsent = new Set<LocalDraft>();
  private readonly unstored = new Set<LocalDraft>();
  private readonly unshown = new Map<LocalDraft, DraftMessage>();
  private readonly sending: Throttle;
  private readonly storing: Throttle;
  private readonly showing: Throttle;

  constructor(
    private readonly drafts: Drafts,
    timers: Timers,
    private readonly channel: WindowChannel,
    private readonly client: string,
    private readonly record: (draft: StoredDraft) => void,
  ) {
    this.sending = new Throttle(timers, SEND_EVERY, () => takeAll(this.unsent, (draft) => this.broadcast(draft)));
    this.storing = new Throttle(timers, STORE_EVERY, () =>
      takeAll(this.unstored, (draft) => isPersistent(draft) && record(this.messageOf(draft))),
    );
    this.showing = new Throttle(timers, 0, () => this.showAll());
    drafts.changed.add(() => this.findNew());
    drafts.edited.add((draft) => {
      this.increment(draft);
      this.changed(draft);
    });
    channel.listen(DRAFTS, (data) => this.receive(data as DraftMessage | typeof ASK));
  }

  /** Opens the drafts of earlier pages, or else lists them as rejected. */
  restore(stored: readonly DraftMessage[]): void {
    const { rights, rejected } = this.drafts.host;
    for (const message of stored) {
      try {
        rights.mustAllowAny();
        this.show(message, this.drafts.find(message));
      } catch (error) {
        const code = error instanceof StoreError ? error.code : 'failed';
        this.record(rejectDraft(rejected, message, { code, message: (error as Error).message, errors: [] }));
      }
    }
  }

  /** Sends and stores all changes now. */
  flush(): void {
    this.sending.now();
    this.storing.now();
  }

  private findNew(): void {
    for (const draft of this.drafts.open) {
      if (draft.shared !== undefined && this.known.get(draft.shared.id) === draft) continue;
      draft.shared ??= { id: `${this.client} ${draft.core}`, counter: 1, client: this.client };
      this.follow(draft);
      this.changed(draft);
    }
  }

  private follow(draft: LocalDraft): void {
    this.known.set(draft.shared!.id, draft);
    this.sentStates.set(draft, draft.state);
    draft.subscribe(() => {
      if (this.sentStates.get(draft) === draft.state) return;
      this.sentStates.set(draft, draft.state);
      this.increment(draft);
      // A nested draft that was saved is part of the outer one, which must arrive first.
      for (const due of [this.unsent, this.unstored]) {
        due.delete(draft);
        due.add(draft);
      }
      this.flush();
    });
  }

  private increment(draft: LocalDraft): void {
    // A window that could not open the draft may have listed it, but it lives on here.
    const { rejected } = this.drafts.host;
    for (const { id } of rejected.list) if (id.startsWith(`${draft.shared!.id}/`)) rejected.drop(id);
    const { id, counter } = draft.open ? draft.shared! : closing(draft.shared!);
    draft.shared = { id, counter: counter + 1, client: this.client };
  }

  private changed(draft: LocalDraft): void {
    this.unsent.add(draft);
    // After the rest of the edit.
    queueMicrotask(() => this.unsent.size > 0 && this.sending.nowOrSoon(FRAME));
    this.storeSoon(draft);
  }

  private storeSoon(draft: LocalDraft): void {
    this.unstored.add(draft);
    this.storing.soon();
  }

  private broadcast(draft: LocalDraft): void {
    if (!this.drafts.host.closed) this.channel.broadcast(DRAFTS, this.messageOf(draft));
  }

  private messageOf(draft: LocalDraft): DraftMessage {
    const { shared, invalid, rejection, parent } = draft;
    // If this window is closed before the server has answered, the others are not told the outcome.
    const state = draft.state === 'sending' ? 'saved' : draft.state;
    const content = draft.open ? this.drafts.state(draft) : draft.lastState;
    const parentId = parent === undefined ? undefined : parent.shared!.id;
    return { ...content, shared: shared!, state, parent: parentId, invalid: [...invalid], rejection };
  }

  private receive(message: DraftMessage | typeof ASK): void {
    if (message === ASK) {
      this.showing.now();
      return this.drafts.open.forEach((draft) => this.broadcast(draft));
    }
    const isOpen = message.state === 'open';
    const draft = this.known.get(message.shared.id) ?? (isOpen ? this.drafts.find(message) : undefined);
    // A slow window skips content that is already outdated.
    if (isOpen && draft?.open) {
      const waiting = this.unshown.get(draft);
      if (waiting === undefined || isNewer(message.shared, waiting.shared)) this.unshown.set(draft, message);
      return this.showing.soon();
    }
    this.showing.now();
    this.show(message, draft);
  }

  private showAll(): void {
    const due = [...this.unshown];
    this.unshown.clear();
    if (!this.drafts.host.closed) for (const [draft, message] of due) this.show(message, draft);
  }

  private show(message: DraftMessage, known: LocalDraft | undefined): void {
    if (known !== undefined) this.merge(known, message.shared);
    if (known !== undefined && !isNewer(message.shared, known.shared!)) {
      if (isNewer(known.shared!, message.shared)) this.broadcast(known);
      return;
    }
    const draft = known ?? this.added(message);
    if (draft === undefined) return;
    draft.shared = { ...message.shared, id: draft.shared!.id };
    this.apply(draft, message);
  }

  /** Two windows may have opened a draft with the same name, each under an id of its own. Only one of them stays. */
  private merge(draft: LocalDraft, other: SharedRevision): void {
    const own = draft.shared!;
    this.known.set(other.id, draft);
    if (own.id === other.id) return;
    const [stays, ends] = own.id < other.id ? [own, other] : [other, own];
    draft.shared = { ...own, id: stays.id };
    this.record({ shared: closing(ends), state: 'cancelled' });
  }

  /** Undefined if the draft in which it is nested is closed, or if the user may not write any more. */
  private added({ shared, scope, name, parent }: DraftMessage): LocalDraft | undefined {
    const outer = parent === undefined ? undefined : this.known.get(parent);
    if ((parent !== undefined && !outer?.open) || !this.drafts.host.rights.any) return undefined;
    const draft = new LocalDraft(this.drafts, 0, scope, { name }, outer);
    draft.shared = shared;
    this.follow(draft);
    return draft;
  }

  private apply(
    draft: LocalDraft,
    { state, changes, contract, scope, invalid, rejection, saved, typed = [] }: DraftMessage,
  ): void {
    const { open } = draft;
    this.sentStates.set(draft, state);
    draft.state = state;
    draft.invalid.clear();
    for (const [path, each] of invalid) draft.invalid.set(path, each);
    Object.assign(draft, {
      rejection,
      typed,
      lastState: { scope, changes: state === 'rejected' ? changes : [], contract, saved, typed },
    });
    if (state !== 'open') {
      if (open) this.drafts.cancel(draft);
    } else if (open) {
      this.drafts.restore({ changes, contract }, draft.core);
    } else {
      draft.core = this.drafts.restore({ changes, contract });
      this.drafts.open.push(draft);
    }
    this.storeSoon(draft);
    draft.setState(state);
    this.drafts.changed.emit();
  }
}

function takeAll(drafts: Set<LocalDraft>, act: (draft: LocalDraft) => void): void {
  const due = [...drafts];
  drafts.clear();
  due.forEach(act);
}

/** Drafts without a name, such as a drag, end with the last window. */
function isPersistent({ name, parent }: LocalDraft): boolean {
  return name !== undefined && (parent === undefined || isPersistent(parent));
}
