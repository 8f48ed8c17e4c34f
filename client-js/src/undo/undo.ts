/**
 * Undo and redo for a store. An undo sends the ids of a step's mutations, and the server reverts them from its log.
 * Until it answers, the page shows a prediction (`plan.ts`).
 */
import type { SkippedPath, Outcome, Store, UndoManager, UndoOptions, UndoResult } from '../api.js';
import { idOf, net } from '../core/net-changes.js';
import type { ServerCommit, MutationId, Operation, Writer } from '../core/core-types.js';
import { defined } from '../defined.js';
import { StoreError } from '../errors.js';
import { changedPaths } from '../paths/build-paths.js';
import { Callbacks } from '../callbacks.js';
import { pluginHost, type PluginHost } from '../store/plugin-host.js';
import { undoBody } from '../store/push.js';
import { Throttle } from '../store/throttle.js';
import { on } from '../sync/platform.js';
import { plan, textUndos, withoutInvalid, type UndoPlan, type SkippedChange } from './plan.js';
import { decode, decodeWrite, encode, encodeWrite, type StoredWrite } from './storage.js';
import type { AddedMutation, WriteResult } from '../store/writing.js';
import { addWrite, isFor, nextStep, removeWrite, reverse, type Step, type StepMutation } from './steps.js';

const DEFAULT_DEPTH = 200;
const CAPTURE_TIMEOUT = 1000;
/** Minimum interval at which the steps are stored on the device. */
const PERSIST_INTERVAL_MS = 500;
/** With more pending mutations, an answer alone does not store the steps, because that reads all their writes. */
const LONG_BACKLOG = 100;

type StackName = 'undos' | 'redos';
type Write = Pick<StepMutation, 'changes' | 'moves'> & { id: MutationId };

/** Messages between the windows of a user, which keep their steps in sync. */
type UndoMessage =
  | { type: 'written'; id: MutationId; tag: string | undefined; write: StoredWrite }
  /** The newest step of `from` was undone or redone. */
  | { type: 'moved'; from: StackName; id: MutationId; write: StoredWrite; skipped: string[] }
  /** All steps. */
  | { type: 'steps'; text: string }
  | { type: 'mark' }
  | { type: 'ask' };
const TOPIC = 'undo';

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
  /** The writes that the server has not answered, by their id. */
  private readonly unanswered = new Map<string, { step: Step; write: StepMutation }>();
  private readonly callbacks = new Callbacks<[SkippedPath[]]>();
  private readonly cleanup: (() => void)[];
  private readonly persistThrottle: Throttle;
  private isStored = true;
  /** `FileScope.readable` of the rows that the steps have changed. */
  private readable: string | undefined;

  constructor(
    private readonly store: Store,
    private readonly host: PluginHost,
    private readonly options: UndoOptions,
  ) {
    const { channel, timers } = host;
    this.readable = host.loaded.scope.readable;
    if (channel?.steps) this.replace(channel.steps);
    this.persistThrottle = new Throttle(timers, PERSIST_INTERVAL_MS, () => this.persist());
    this.cleanup = [
      host.onWritten((written) => this.onLocalWrite(written)),
      host.onCommits((commits) => commits.forEach((commit) => this.onCommit(commit))),
      host.onSettled((outcome) => this.onSettled(outcome)),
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
    return nextStep(this.undos)[0]?.tag;
  }

  get redoTag(): string | undefined {
    return nextStep(this.redos)[0]?.tag;
  }

  undo(): UndoResult {
    return this.move('undos');
  }

  redo(): UndoResult {
    return this.move('redos');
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
          this.record({ id: commit.id, changes: net(commit.changes), moves: [] }, commit.tag ?? commit.kind);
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

  private move(from: StackName): UndoResult {
    const [step, parts] = nextStep(this[from]);
    if (step === undefined) return { done: false, confirmed: Promise.resolve(false), paths: [], skipped: [] };
    const { sent, skipped, ...write } = this.revert(step);
    const reported = skipped.map(({ path }) => path);
    this.replaceByInverse(from, parts, { id: sent.id, ...write }, reported);
    this.broadcast({
      type: 'moved',
      from,
      id: sent.id,
      write: encodeWrite(write, this.host.loaded),
      skipped: reported,
    });
    this.notify();
    return {
      done: write.changes.length > 0,
      confirmed: sent.confirmed.then(({ kind }) => kind === 'committed'),
      paths: this.paths(write.changes),
      skipped,
      sent,
      ...defined({ tag: step.tag }),
    };
  }

  /** Sends the undo of a step and applies its prediction. Rows that the store refuses are left out of that. */
  private revert(step: Step): WriteResult & { skipped: SkippedPath[] } {
    const { contract, core, selection } = this.host.loaded;
    const isCurrent = step.writes.every((write) => isFor(write, contract));
    const invalid: SkippedChange[] = [];
    const reversed = reverse(step, contract).map((change) =>
      isCurrent ? change : withoutInvalid(contract, change, invalid),
    );
    const { changes, typing, typed } = textUndos.get(this.store)?.adapt(reversed) ?? {
      changes: reversed,
      typing: [],
      typed: [],
    };
    const undo = undoBody(step.ids, typing, this.host.loaded, step.tag);
    const options = { missing: 'skip' as const, ...defined({ tag: step.tag }) };
    const excluded = new Map<string, string>();
    // In a selection, these may only mean that rows are not loaded. The server's answer tells.
    const isCertain = ({ reason }: SkippedChange): boolean =>
      selection === undefined || (reason !== 'not_found' && reason !== 'rejected');
    for (;;) {
      let planned: UndoPlan = { operations: [], skipped: [] };
      const edit = (writer: Writer): void => {
        planned = plan(contract, changes, core, new Set(excluded.keys()));
        writer.applyAll(planned.operations);
      };
      try {
        const written = this.host.write({
          origin: 'undo',
          options,
          edit,
          undo,
          ...(typed.length > 0 && { typing: { typed } }),
        })!;
        return {
          ...written,
          skipped: this.describeSkipped([...invalid, ...planned.skipped.filter(isCertain)], excluded),
        };
      } catch (error) {
        if (!exclude(error, planned, excluded)) throw error;
      }
    }
  }

  /** In a scope, the commit of a server function or a rollback is incomplete, and a row that enters looks inserted. */
  private get seesWholeCommits(): boolean {
    return this.host.loaded.scope.signature === undefined;
  }

  private replaceByInverse(from: StackName, steps: Step[], write: Write, skipped: string[]): void {
    const inverse = { ...this.newStep(steps[0]!.tag), skipped };
    this.addTo(inverse, write);
    this[from] = this[from].filter((one) => !steps.includes(one));
    this[from === 'undos' ? 'redos' : 'undos'].push(inverse);
    this.isCapturing = false;
  }

  private newStep(tag: string | undefined): Step {
    return { ...defined({ tag }), at: 0, ids: [], writes: [] };
  }

  private addTo(step: Step, { id, changes, moves }: Write): void {
    const write = { id, changes, moves, contract: this.host.model };
    addWrite(step, write);
    step.at = this.host.timers.elapsed();
    this.unanswered.set(String(id), { step, write });
  }

  private onLocalWrite(written: AddedMutation): void {
    if (written.origin === 'undo' || written.changes.length === 0) return;
    const { id, tag } = written;
    if (this.host.channel) this.broadcast({ type: 'written', id, tag, write: encodeWrite(written, this.host.loaded) });
    this.record(written, tag);
  }

  private receive(message: UndoMessage): void {
    if (message.type === 'ask') return void (this.canUndo || this.canRedo ? this.broadcastSteps() : undefined);
    if (message.type === 'written') return this.record({ id: message.id, ...decodeWrite(message.write) }, message.tag);
    if (message.type === 'steps') this.replace(message.text);
    if (message.type === 'moved') {
      const { from, id, write, skipped } = message;
      const [step, parts] = nextStep(this[from]);
      if (step) this.replaceByInverse(from, parts, { id, ...decodeWrite(write) }, skipped);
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
    this.unanswered.clear();
    for (const step of [...this.undos, ...this.redos])
      for (const write of step.writes) if (write.id) this.unanswered.set(String(write.id), { step, write });
  }

  private record(write: Write, tag: string | undefined): void {
    if (write.changes.length === 0) return;
    let step =
      this.grouping === undefined ? this.stepToExtend(tag) : this.undos.find((one) => one === this.grouping!.step);
    this.redos = [];
    if (step === undefined) {
      step = this.newStep(tag);
      this.undos = [...this.undos, step].slice(-(this.options.depth ?? DEFAULT_DEPTH));
      if (this.grouping !== undefined) this.grouping.step = step;
    }
    this.addTo(step, write);
    this.isCapturing = true;
    this.notify();
  }

  /** The newest step, if a write with this tag belongs to it. */
  private stepToExtend(tag: string | undefined): Step | undefined {
    const last = this.undos.at(-1);
    const follows =
      this.isCapturing &&
      tag !== undefined &&
      last?.tag === tag &&
      this.host.timers.elapsed() - last.at <= (this.options.captureTimeout ?? CAPTURE_TIMEOUT);
    return follows ? last : undefined;
  }

  private onCommit(commit: ServerCommit): void {
    if (this.host.isOwn(commit)) this.onOwnCommit(commit);
    else if (commit.kind === 'rollback' || commit.kind === 'merge') this.restored = commit;
  }

  /** The changes of a server function are known only when its commit arrives. They form a normal step. */
  private onOwnCommit({ id, kind, changes, tag }: ServerCommit): void {
    if (id === undefined || (kind === 'call' && !this.seesWholeCommits)) return;
    if (kind === 'call') return this.record({ id, changes: net(changes), moves: [] }, tag);
    // The commit gives a better prediction, unless it may be for another contract or selection, or hides a move.
    const write = this.unanswered.get(String(id))?.write;
    if (write?.moves.length === 0 && isFor(write, this.host.model) && this.host.loaded.selection === undefined)
      write.changes = net(changes);
  }

  private onSettled(outcome: Outcome): void {
    const { step, write } = this.unanswered.get(String(outcome.id)) ?? {};
    this.unanswered.delete(String(outcome.id));
    const reported = new Set(step?.skipped);
    const refused = write && step?.skipped ? this.paths(write.changes) : [];
    const late =
      outcome.kind === 'rejected'
        ? refused.map((path): SkippedPath => ({ path, reason: 'rejected' }))
        : (outcome.unreverted ?? []).filter(({ path }) => !reported.has(path));
    if (step && (outcome.kind === 'rejected' || (outcome.kind === 'no_op' && step.skipped)))
      this.remove(step, outcome.id);
    else {
      // The step stays, because the user expects the next undo to be about it.
      if (write && outcome.kind === 'no_op') write.changes = [];
      if (late.length === 0) return this.store.status.pending > LONG_BACKLOG ? undefined : this.schedulePersist();
    }
    this.notify(late);
  }

  private remove(step: Step, id: MutationId): void {
    removeWrite(this.undos, step, id);
    const stack = [this.undos, this.redos].find((steps) => steps.includes(step));
    if (stack === undefined || step.writes.length > 0) return;
    stack.splice(stack.indexOf(step), 1);
    this.broadcastSteps();
  }

  private describeSkipped(skipped: readonly SkippedChange[], excluded: ReadonlyMap<string, string>): SkippedPath[] {
    return skipped.flatMap(({ change, reason, message = excluded.get(idOf(change)) }) => {
      const paths = this.paths([change]);
      return (paths.length > 0 ? paths : [change[1]]).map(
        (path): SkippedPath => ({ path, reason, ...(message === undefined ? {} : { message }) }),
      );
    });
  }

  private paths(changes: readonly Operation[]): string[] {
    return changedPaths(this.host.model, changes);
  }

  private notify(late: SkippedPath[] = []): void {
    this.schedulePersist();
    this.callbacks.emit(late);
  }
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
