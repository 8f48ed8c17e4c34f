/**
 * What is stored of a project on this device: a file of one version, the commits since then, and the user's edits.
 *
 * Each window has a log of its own. `Contents` combines all of them. Their order hardly matters, because versions and
 * mutation ids say what belongs together, so a record that was written twice or too late does no harm.
 *
 * Everything that came from the server names the rights under which it was read. A new log has only what was read under
 * the user's present rights (SPEC B18).
 */
import type { MutationId, RejectedEdit } from '../api.js';
import { withoutOldValues } from '../capture/wire.js';
import type { FileScope } from '../sync/http.js';
import { isNewer } from '../sync/revision.js';
import type { Identity } from '../sync/server-messages.js';
import type { StoredPush } from '../sync/outbox.js';
import { UnsentTyping } from '../sync/unsent-typing.js';
import type { StoredDraft } from '../drafts/draft.js';
import type { SelectionRevision } from './shared-selection.js';

/** A completely stored database file. */
export interface SnapshotFile {
  file: string;
  crc: number;
  project: string;
  epoch: string;
  version: number;
  scope: FileScope;
  /** The rights with which it was downloaded. */
  identity: Identity;
}

/** The newest state of a draft with a name. `project`: the id of the project. */
export interface DraftRecord {
  type: 'draft';
  project: string;
  draft: StoredDraft;
  /** `FileScope.readable` of the rows from which its original values are. */
  readable?: string | undefined;
}

/** A record of a log. The server's messages with commits are stored as they are, with `FileScope.digest` as `scope`. */
export type LogRecord =
  | { type: 'snapshot'; snapshot: SnapshotFile }
  | { type: 'user'; userIdentity: Identity }
  | { type: 'selection'; selection: SelectionRevision }
  | { type: 'push'; push: StoredPush }
  | { type: 'answered'; id: MutationId }
  | DraftRecord
  | { type: 'rejected'; edit: RejectedEdit }
  | { type: 'dropped'; id: string }
  /** Answered mutations and dropped edits that other logs still contain. */
  | { type: 'finished'; ids: string[] }
  | CommitsRecord;

/** `from`, `to`: the versions that a message of a scope's feed covers. */
interface CommitsRecord {
  type: 'commits';
  commits: { v: number; id?: MutationId }[];
  scope?: string;
  from?: number;
  to?: number;
}

interface Commits {
  epoch: string;
  scope: string | undefined;
  first: number;
  last: number;
  text: string;
}

export class Contents {
  snapshot: SnapshotFile | undefined;
  userIdentity: Identity | undefined;
  selection: SelectionRevision | undefined;
  readonly pushes = new Map<string, StoredPush>();
  /** Mutations that open windows send themselves. */
  readonly others = new Map<string, StoredPush>();
  readonly rejected = new Map<string, RejectedEdit>();
  /** By id. Closed ones are remembered as long as other logs may say that they are open. */
  private readonly drafts = new Map<string, DraftRecord>();
  /** Mutations that were answered and rejected edits that were dropped. Their records may still follow. */
  private done = new Set<string>();
  /** The mutations, rejected edits and drafts in the logs that were added since the last `compact`. */
  private readonly listed = new Set<string>();
  private commits: Commits[] = [];

  /** Adds the log of a window. `files`: the existing files. */
  addLog(texts: readonly string[], isOpen: boolean, files: ReadonlySet<string>): void {
    let epoch = '';
    for (const text of texts) {
      const record = JSON.parse(text) as LogRecord;
      if (record.type === 'snapshot') epoch = record.snapshot.epoch;
      if (record.type === 'snapshot' && !files.has(record.snapshot.file)) continue;
      if (record.type === 'push') this.listed.add(String(record.push.id));
      if (record.type === 'rejected') this.listed.add(record.edit.id);
      if (record.type === 'draft') this.listed.add(record.draft.shared.id);
      if (record.type === 'push' && isOpen) this.addPush(this.others, record.push);
      else this.add(record, text, epoch);
    }
  }

  add(record: LogRecord, text: string, epoch = this.snapshot?.epoch ?? ''): void {
    switch (record.type) {
      case 'snapshot':
        return this.addSnapshot(record.snapshot);
      case 'user':
        this.userIdentity = record.userIdentity;
        return;
      case 'selection':
        if (this.selection === undefined || isNewer(record.selection, this.selection))
          this.selection = record.selection;
        return;
      case 'push':
        return this.addPush(this.pushes, record.push);
      case 'draft':
        return this.addDraft(record);
      case 'answered':
        return this.remove(String(record.id));
      case 'rejected':
        return this.put(this.rejected, record.edit.id, record.edit);
      case 'dropped':
        return this.remove(record.id);
      case 'finished':
        return record.ids.forEach((id) => this.remove(id));
      case 'commits':
        return this.addCommits(record, text, epoch);
    }
  }

  /** What the user may read now; undefined for everything. */
  get readable(): string | undefined {
    return this.userIdentity?.readable;
  }

  /** Each one after the draft in which it is nested. */
  get openDrafts(): DraftRecord[] {
    const depth = ({ draft: { parent = '' } }: DraftRecord): number =>
      this.drafts.has(parent) ? 1 + depth(this.drafts.get(parent)!) : 0;
    return [...this.drafts.values()]
      .filter(({ draft }) => draft.state === 'open')
      .sort((one, other) => depth(one) - depth(other));
  }

  /** Messages of the server with the commits that follow the snapshot. */
  get commitMessages(): string[] {
    return this.contiguous.map(({ text }) => text);
  }

  /** The commits that follow the snapshot without a gap. */
  private get contiguous(): Commits[] {
    const { epoch, scope, version = 0 } = this.snapshot ?? {};
    let reached = version;
    return this.commits
      .sort((a, b) => a.last - b.last)
      .flatMap((one) => {
        if (one.epoch !== epoch || one.scope !== scope?.digest) return [];
        if (one.last <= reached || one.first > reached + 1) return [];
        reached = one.last;
        return [one];
      });
  }

  /** The records of a new log with these contents. What they do not include is forgotten. */
  compact(): string[] {
    this.dropUnreadable();
    const { snapshot, userIdentity, selection } = this;
    this.commits = this.contiguous;
    this.done = new Set([...this.done].filter((id) => this.listed.has(id)));
    for (const [id, { draft }] of this.drafts)
      if (draft.state !== 'open' && !this.listed.has(id)) this.drafts.delete(id);
    this.listed.clear();
    // Only the last keystroke in each text keeps that text.
    const typing = new UnsentTyping();
    for (const push of this.pushes.values()) typing.add(push);
    const records: LogRecord[] = [
      ...(snapshot === undefined ? [] : [{ type: 'snapshot' as const, snapshot }]),
      ...(userIdentity === undefined ? [] : [{ type: 'user' as const, userIdentity }]),
      ...(selection === undefined ? [] : [{ type: 'selection' as const, selection }]),
      ...[...this.pushes.values()].map((push) => ({ type: 'push' as const, push })),
      ...[...this.rejected.values()].map((edit) => ({ type: 'rejected' as const, edit })),
      ...this.drafts.values(),
      ...(this.done.size === 0 ? [] : [{ type: 'finished' as const, ids: [...this.done] }]),
    ];
    return [...records.map((record) => JSON.stringify(record)), ...this.commitMessages];
  }

  /** Drops the rows and keeps the user's edits. */
  dropRows(): void {
    this.snapshot = undefined;
    this.commits = [];
  }

  /** Drafts keep the values that the user has entered. */
  dropOldValues(isKept = (_: DraftRecord) => false): void {
    const { readable } = this;
    for (const [id, record] of this.drafts) {
      const { draft } = record;
      if (isKept(record) || draft.changes === undefined) continue;
      this.drafts.set(id, { ...record, readable, draft: { ...draft, changes: draft.changes.map(withoutOldValues) } });
    }
  }

  /** Drops what was read under other rights. */
  private dropUnreadable(): void {
    if (this.snapshot?.scope.readable !== this.readable) this.dropRows();
    this.dropOldValues(({ readable }) => readable === this.readable);
  }

  /** The newest one of the epoch and the scope that were stored last. The names of files are ascending. */
  private addSnapshot(snapshot: SnapshotFile): void {
    const { epoch, scope, version, file } = this.snapshot ?? snapshot;
    const isComparable = snapshot.epoch === epoch && snapshot.scope.digest === scope.digest;
    if (isComparable ? snapshot.version >= version : snapshot.file > file) this.snapshot = snapshot;
  }

  private addCommits({ commits, scope, from, to }: CommitsRecord, text: string, epoch: string): void {
    for (const { id } of commits) if (id !== undefined) this.remove(String(id));
    const first = from === undefined ? commits[0]?.v : from + 1;
    if (first !== undefined && epoch !== '')
      this.commits.push({ epoch, scope, first, last: to ?? commits.at(-1)!.v, text });
  }

  private addPush(to: Map<string, StoredPush>, push: StoredPush): void {
    if (push.draft)
      this.addDraft({ type: 'draft', project: push.project, draft: { shared: push.draft, state: 'saved' } });
    this.put(to, String(push.id), push);
  }

  private addDraft(record: DraftRecord): void {
    const { shared, state } = record.draft;
    const known = this.drafts.get(shared.id);
    if (known !== undefined && !isNewer(shared, known.draft.shared)) return;
    this.drafts.set(shared.id, state === 'open' ? record : { ...record, draft: { shared, state } });
  }

  private put<T>(all: Map<string, T>, id: string, value: T): void {
    if (this.done.has(id)) return;
    all.set(id, value);
    // The log of a closed window is deleted after an open window has added its mutations to its own.
    if (this.pushes.has(id)) this.others.delete(id);
  }

  private remove(id: string): void {
    for (const all of [this.pushes, this.others, this.rejected]) all.delete(id);
    this.done.add(id);
  }
}
