/**
 * Undo and redo for a store. `steps.ts` defines the steps and `plan.ts` decides what can still be undone; this module
 * applies it to the store.
 */
import type { SkippedPath, Outcome, Store, UndoManager, UndoOptions, UndoResult } from '../api.js';
import { decodeChange, encodeChange, isSameId, type WireChange } from '../capture/wire.js';
import { idOf, net } from '../core/net-changes.js';
import type { Change, ServerCommit, MutationId } from '../core/core-types.js';
import { StoreError } from '../errors.js';
import { changedPaths } from '../paths/build-paths.js';
import { Callbacks } from '../callbacks.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { Throttle } from '../store/throttle.js';
import { on } from '../sync/platform.js';
import {
  effectsLast,
  plan,
  textUndos,
  withStoredLists,
  withoutInvalid,
  type UndoPlan,
  type SkippedChange,
} from './plan.js';
import { decode, encode } from './storage.js';
import type { AddedMutation } from '../store/writing.js';
import { changesOf, confirm, isFor, netInOrder, removeWrite, reverse, type Step, type StepMutation } from './steps.js';

const DEFAULT_DEPTH = 200;
const CAPTURE_TIMEOUT = 1000;
/** Minimum interval at which the steps are stored on the device. */
const PERSIST_INTERVAL_MS = 500;
/** How often an undo is repeated after conflicts with other users before it gives up. */
const MAX_RETRIES = 5;

/** The errors of an undo that needs rows outside the selection. */
const UNSELECTED_CODES = new Set(['outside_selection', 'reference']);

type StackName = 'undos' | 'redos';

/** Messages between the windows of a user, which keep their steps in sync. */
type UndoMessage =
  | { type: 'written'; id: MutationId; tag: string | undefined; changes: WireChange[] }
  /** The newest step of `from` was undone or redone. `write`: missing if no part of it could be applied. */
  | { type: 'moved'; from: StackName; to: StackName; write?: { id: MutationId; changes: WireChange[] } }
  /** All steps. */
  | { type: 'steps'; text: string }
  | { type: 'mark' }
  | { type: 'ask' };
const TOPIC = 'undo';
type RejectedOutcome = Extract<Outcome, { kind: 'rejected' }>;

/** Starts recording the changes made through the store. Call it once for each store. */
export function createUndoManager(store: Store, options: UndoOptions = {}): UndoManager {
  return new UndoHistory(store, pluginHost(store), options);
}

class UndoHistory implements UndoManager {
  private undos: Step[] = [];
  private redos: Step[] = [];
  /** Set while a group is open. Its step may have been undone, removed or rejected since. */
  private grouping: { step: Step | undefined } | undefined;
  /** Whether the newest step may get more writes. */
  private isCapturing = false;
  /** The newest rollback or merge. */
  private restored: ServerCommit | undefined;
  private readonly retries = new WeakMap<Step, number>();
  /** The steps that were put back after the server rejected their undo. */
  private readonly kept = new WeakSet<Step>();
  /** For an undo that was rejected because of a conflict, the result of its next attempt. */
  private readonly repeated = new WeakMap<Step, Promise<boolean>>();
  private readonly callbacks = new Callbacks<[SkippedPath[]]>();
  private readonly cleanup: (() => void)[];
  private readonly persistThrottle: Throttle;
  private isStored = true;
  /** The loaded project when the steps were last compared with its selection. */
  private checked: PluginHost['loaded'];
  /** `FileScope.readable` of the rows that the steps have changed. */
  private readable: string | undefined;

  constructor(
    private readonly store: Store,
    private readonly host: PluginHost,
    private readonly options: UndoOptions,
  ) {
    const { channel, timers } = host;
    this.checked = host.loaded;
    this.readable = host.loaded.scope.readable;
    if (channel?.steps) this.replace(channel.steps);
    this.persistThrottle = new Throttle(timers, PERSIST_INTERVAL_MS, () => this.persist());
    this.cleanup = [
      host.onWritten((written) => this.onLocalWrite(written)),
      host.onCommits((commits) => commits.forEach((commit) => this.onCommit(commit))),
      store.on('rejected', (outcome) => this.onRejected(outcome)),
      store.on('status', () => this.followSelection()),
      store.on('contract', () => this.schedulePersist()),
      ...(channel
        ? [
            channel.listen(TOPIC, (data) => {
              const { readable, ...message } = data as UndoMessage & { readable: string | undefined };
              if (readable === this.readable) this.receive(message);
            }),
            store.on('status', () => this.followRights()),
            on('visibilitychange')(() => this.persistThrottle.now()),
          ]
        : []),
    ];
    this.broadcast({ type: 'ask' });
  }

  get canUndo(): boolean {
    return this.undos.length > 0;
  }

  get canRedo(): boolean {
    return this.redos.length > 0;
  }

  get undoTag(): string | undefined {
    return this.undos.at(-1)?.tag;
  }

  get redoTag(): string | undefined {
    return this.redos.at(-1)?.tag;
  }

  undo(): UndoResult {
    return this.move('undos', 'redos');
  }

  redo(): UndoResult {
    return this.move('redos', 'undos');
  }

  stopCapturing(): void {
    this.isCapturing = false;
    this.broadcast({ type: 'mark' });
  }

  adopt(version: number): Promise<boolean> {
    return new Promise((resolve) =>
      this.host.atVersion(version, () => {
        const commit = this.restored?.v === version && this.seesWholeCommits ? this.restored : undefined;
        if (commit?.id !== undefined) {
          this.stopCapturing();
          this.record({ id: commit.id, origin: 'local', tag: commit.tag ?? commit.kind, changes: net(commit.changes) });
          this.stopCapturing();
          this.broadcastSteps();
        }
        resolve(commit?.id !== undefined);
      }),
    );
  }

  group(): () => void {
    const own = { step: undefined };
    this.grouping ??= own;
    return () => {
      if (this.grouping !== own) return;
      this.grouping = undefined;
      this.isCapturing = false;
      this.broadcastSteps();
    };
  }

  subscribe(callback: (late: SkippedPath[]) => void): () => void {
    return this.callbacks.add(callback);
  }

  clear(): void {
    this.undos = [];
    this.redos = [];
    this.broadcastSteps();
    this.notify();
  }

  close(): void {
    this.persistThrottle.now();
    this.cleanup.forEach((unsubscribe) => unsubscribe());
    this.callbacks.clear();
  }

  private move(from: StackName, to: StackName): UndoResult {
    const step = this[from].at(-1);
    if (step === undefined) return notDone();
    const undone = this.revertStep(step, to);
    if (isUnselected(undone)) return undone;
    this[from] = this[from].filter((one) => one !== step);
    this.isCapturing = false;
    const { id, changes } = this[to].at(-1)?.writes[0] ?? {};
    this.broadcast({
      type: 'moved',
      from,
      to,
      ...(undone.done ? { write: { id: id!, changes: this.encode(changes!) } } : {}),
    });
    this.notify();
    return undone;
  }

  /**
   * Reverses a step with one mutation. If the contract rejects rows, they are left out and the rest is tried again.
   * `at`: where to insert the new step.
   */
  private revertStep(step: Step, to: StackName, at = this[to].length): UndoResult {
    const { contract, core } = this.host.loaded;
    const isCurrent = step.writes.every((write) => isFor(write, contract));
    const invalid: SkippedChange[] = [];
    const reversed = reverse(step, contract).map((change) =>
      isCurrent ? change : withoutInvalid(contract, withStoredLists(contract, core, change), invalid),
    );
    const changes = textUndos.get(this.store)?.adapt(reversed) ?? reversed;
    const excluded = new Map<string, string>();
    // Under the step's own selection, a missing row was deleted or moved away by another user.
    const mayLackRows = this.selection !== undefined && this.selection !== step.selection;
    for (;;) {
      let planned: UndoPlan = { operations: [], expect: [], skipped: [] };
      try {
        const options = { missing: 'skip' as const, expect: planned.expect, ...tagged(step) };
        const mutated = this.host.write({
          origin: 'undo',
          options,
          edit: (writer) => {
            planned = plan(contract, changes, core, new Set(excluded.keys()));
            const isIncomplete = planned.skipped.some(({ reason }) => reason === 'not_found');
            if (mayLackRows && isIncomplete) throw new StoreError('outside_selection', 'a row is missing');
            options.expect = planned.expect;
            if (planned.operations.length > 0) writer.applyAll(planned.operations);
          },
          arrange: (applied) => effectsLast(contract, core, applied),
        });
        let confirmed = Promise.resolve(false);
        if (mutated !== undefined) {
          const inverse = this.inverseStep(step, mutated.sent.id, mutated.changes);
          this[to].splice(at, 0, inverse);
          confirmed = mutated.sent.confirmed.then(({ kind }) => this.repeated.get(inverse) ?? kind === 'committed');
        }
        return {
          done: mutated !== undefined,
          confirmed,
          paths: this.paths(mutated?.changes ?? []),
          skipped: this.describeSkipped([...invalid, ...planned.skipped], excluded),
          ...tagged(step),
          ...(mutated === undefined ? {} : { sent: mutated.sent }),
        };
      } catch (error) {
        if (mayLackRows && error instanceof StoreError && UNSELECTED_CODES.has(error.code)) {
          const skipped = changes.map((change): SkippedChange => ({ change, reason: 'outside_selection' }));
          return { ...notDone(), skipped: this.describeSkipped(skipped, new Map()), ...tagged(step) };
        }
        if (!exclude(error, planned, excluded)) throw error;
      }
    }
  }

  /** As JSON; undefined if the store has no selection. */
  private get selection(): string | undefined {
    const { selection } = this.host.loaded;
    return selection && JSON.stringify(selection);
  }

  /** In a scope, the commit of a server function or a rollback is incomplete, and a row that enters looks inserted. */
  private get seesWholeCommits(): boolean {
    return this.host.loaded.scope.signature === undefined;
  }

  /** After `select`, notes which steps still have all their rows. If these are deleted later, they block nothing. */
  private followSelection(): void {
    const { loaded } = this.host;
    if (loaded === this.checked) return;
    this.checked = loaded;
    const { core, contract } = loaded;
    const { selection } = this;
    const stale = [...this.undos, ...this.redos].filter((step) => step.selection !== selection);
    if (stale.length === 0) return;
    // All writes of a step have one selection.
    this.isCapturing = false;
    if (this.grouping !== undefined) this.grouping.step = undefined;
    const isHeld = ([op, table, key]: Change): boolean =>
      op !== 'd' && core.tables.get(table)?.key.length === key.length && core.row(table, key) !== undefined;
    const isAnswered = ({ id }: StepMutation): boolean => !core.pending.some((pending) => isSameId(id, pending));
    for (const step of stale)
      if (step.writes.every(isAnswered) && changesOf(step, contract).every(isHeld)) step.selection = selection;
    this.schedulePersist();
  }

  private inverseStep(original: Step, id: MutationId, changes: Change[]): Step {
    return {
      ...tagged(original),
      at: this.host.timers.elapsed(),
      writes: [{ id, changes, contract: this.host.model }],
      selection: this.selection,
      reverses: original,
    };
  }

  private onLocalWrite(written: AddedMutation): void {
    if (written.origin === 'undo' || written.changes.length === 0) return;
    const { id, tag, changes } = written;
    this.broadcast({ type: 'written', id, tag, changes: this.encode(changes) });
    this.record(written);
  }

  private receive(message: UndoMessage): void {
    if (message.type === 'ask') return void (this.canUndo || this.canRedo ? this.broadcastSteps() : undefined);
    if (message.type === 'written') {
      const { id, tag } = message;
      return this.record({
        id,
        origin: 'local',
        changes: message.changes.map(decodeChange),
        ...(tag === undefined ? {} : { tag }),
      });
    }
    if (message.type === 'steps') this.replace(message.text);
    if (message.type === 'moved') {
      const step = this[message.from].at(-1);
      this[message.from] = this[message.from].slice(0, -1);
      if (step && message.write)
        this[message.to] = [
          ...this[message.to],
          this.inverseStep(step, message.write.id, message.write.changes.map(decodeChange)),
        ];
    }
    this.isCapturing = false;
    this.notify();
  }

  private broadcast(message: UndoMessage): void {
    this.host.channel?.broadcast(TOPIC, { ...message, readable: this.readable });
  }

  /** Steps have old values, which must not stay on the device if the user may no longer read them (SPEC B18). */
  private followRights(): void {
    const { readable } = this.host.loaded.scope;
    if (readable === this.readable) return;
    this.readable = readable;
    this.undos = [];
    this.redos = [];
    // Another window may have had the new rights sooner.
    this.broadcast({ type: 'ask' });
    this.notify();
  }

  private broadcastSteps(): void {
    if (this.host.channel) this.broadcast({ type: 'steps', text: this.encoded });
  }

  private schedulePersist(): void {
    this.isStored = false;
    if (this.host.channel) this.persistThrottle.soon();
  }

  private persist(): void {
    if (!this.isStored) this.host.channel?.keepSteps(this.encoded);
    this.isStored = true;
  }

  private get encoded(): string {
    return encode({ undos: this.undos, redos: this.redos }, this.host.loaded);
  }

  private replace(steps: string): void {
    ({ undos: this.undos, redos: this.redos } = decode(steps, this.host.model));
  }

  private encode(changes: readonly Change[]): WireChange[] {
    const { tables } = this.host.loaded.core;
    return changes.map((change) => encodeChange(change, tables.get(change[1])?.types ?? new Map()));
  }

  private record({ id, tag, changes }: AddedMutation): void {
    if (changes.length === 0) return;
    const now = this.host.timers.elapsed();
    const write = { id, changes, contract: this.host.model };
    const openStep =
      this.grouping === undefined
        ? this.stepToExtend(tag, now)
        : this.undos.find((step) => step === this.grouping!.step);
    this.redos = [];
    if (openStep !== undefined) {
      openStep.writes.push(write);
      openStep.at = now;
    } else {
      const step = { ...(tag === undefined ? {} : { tag }), at: now, writes: [write], selection: this.selection };
      this.undos = [...this.undos, step].slice(-(this.options.depth ?? DEFAULT_DEPTH));
      if (this.grouping !== undefined) this.grouping.step = step;
    }
    this.isCapturing = true;
    this.notify();
  }

  /** The newest step, if a write with this tag belongs to it. */
  private stepToExtend(tag: string | undefined, now: number): Step | undefined {
    const last = this.undos.at(-1);
    const follows =
      this.isCapturing &&
      tag !== undefined &&
      last?.tag === tag &&
      now - last.at <= (this.options.captureTimeout ?? CAPTURE_TIMEOUT);
    return follows ? last : undefined;
  }

  private onCommit(commit: ServerCommit): void {
    if (this.host.isOwn(commit)) this.onOwnCommit(commit);
    else if (commit.kind === 'rollback' || commit.kind === 'merge') this.restored = commit;
  }

  /** The changes of a server function are known only when its commit arrives. They form a normal step. */
  private onOwnCommit({ id, kind, changes, tag }: ServerCommit): void {
    if (id === undefined || (kind === 'call' && !this.seesWholeCommits)) return;
    if (kind === 'call')
      this.record({ id, origin: 'local', changes: netInOrder(changes), ...(tag === undefined ? {} : { tag }) });
    else {
      confirm([...this.undos, ...this.redos], id, changes, this.host.model, this.selection);
      this.schedulePersist();
    }
  }

  private onRejected({ id, rejection }: RejectedOutcome): void {
    for (const [side, other] of [
      ['undos', 'redos'],
      ['redos', 'undos'],
    ] as const) {
      const step = this[side].find(
        (one) => one.reverses !== undefined && one.writes.some((write) => isSameId(write.id, id)),
      );
      if (step === undefined) continue;
      this.onUndoRejected(step, step.reverses!, side, other, rejection.code);
      return this.broadcastSteps();
    }
    const empty = removeWrite(this.undos, id);
    this.undos = this.undos.filter((step) => step !== empty);
    this.broadcastSteps();
    this.notify();
  }

  /**
   * The server rejected an undo. After a conflict with another user's commit, undoes what is still possible; otherwise
   * puts the step back, but only once, so that it cannot block older steps.
   */
  private onUndoRejected(step: Step, original: Step, side: StackName, other: StackName, code: string): void {
    const at = this[side].indexOf(step);
    this[side] = this[side].filter((one) => one !== step);
    const tries = (this.retries.get(original) ?? 0) + 1;
    this.retries.set(original, tries);
    if (code !== 'conflict' || tries > MAX_RETRIES) {
      if (!this.kept.has(original)) this[other] = [...this[other], original];
      this.kept.add(original);
      const reason = code === 'outside_selection' ? code : 'rejected';
      return this.notify(
        this.describeSkipped(
          reverse(original, this.host.model).map((change): SkippedChange => ({ change, reason })),
          new Map(),
        ),
      );
    }
    const result = this.revertStep(original, side, at);
    if (isUnselected(result)) this[other] = [...this[other], original];
    this.repeated.set(step, result.confirmed);
    this.notify(result.skipped);
  }

  private describeSkipped(skipped: readonly SkippedChange[], excluded: ReadonlyMap<string, string>): SkippedPath[] {
    return skipped.flatMap(({ change, reason, message = excluded.get(idOf(change)) }) => {
      const paths = this.paths([change]);
      return (paths.length > 0 ? paths : [change[1]]).map(
        (path): SkippedPath => ({ path, reason, ...(message === undefined ? {} : { message }) }),
      );
    });
  }

  private paths(changes: readonly Change[]): string[] {
    return changedPaths(this.host.model, changes);
  }

  private notify(late: SkippedPath[] = []): void {
    this.schedulePersist();
    this.callbacks.emit(late);
  }
}

function notDone(): UndoResult {
  return { done: false, confirmed: Promise.resolve(false), paths: [], skipped: [] };
}

/** Whether the step must wait until its rows are selected. */
function isUnselected({ skipped }: UndoResult): boolean {
  return skipped.some(({ reason }) => reason === 'outside_selection');
}

function tagged({ tag }: Step): { tag?: string } {
  return tag === undefined ? {} : { tag };
}

/** Excludes the rows that an error is about. Returns false if the error is not about rows. */
function exclude(error: unknown, { operations }: UndoPlan, excluded: Map<string, string>): boolean {
  if (!(error instanceof StoreError) || error.errors.length === 0 || operations.length === 0) return false;
  const isNamed = (operation: UndoPlan['operations'][number]): boolean =>
    error.errors.some(
      ({ table, key }) =>
        table === operation[1] && (key ?? []).every((part, at) => String(part) === String(operation[2][at])),
    );
  const named = operations.filter(isNamed);
  for (const operation of named.length > 0 ? named : operations) excluded.set(idOf(operation), error.message);
  return true;
}
