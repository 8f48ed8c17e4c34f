/** A minimal in-memory server: takes pushes in order, validates them, and answers each id once. */
import { Capture } from '../../src/capture/capture.js';
import { readTables } from '../../src/capture/tables.js';
import { Operations } from '../../src/core/operations.js';
import type { Change, ServerCommit, MutationId, Operation, TableInfo } from '../../src/core/core-types.js';
import type { Db } from '../../src/engine/types.js';

export interface Push {
  id: MutationId;
  operations: readonly Operation[];
  missing: 'reject' | 'skip';
}

/** Rejected or a no-op at a version; an accepted push is answered by its commit. */
export interface Answer {
  id: MutationId;
  version: number;
}

export class Server {
  readonly commits: ServerCommit[] = [];
  readonly answers: Answer[] = [];
  readonly tables: Map<string, TableInfo>;
  rejected = 0;
  private readonly capture: Capture;
  private readonly answered = new Set<string>();

  constructor(readonly db: Db) {
    this.tables = readTables(db);
    this.capture = new Capture(db, this.tables.values());
    this.capture.install();
  }

  get version(): number {
    return 1 + this.commits.length;
  }

  /** A repeated push has no effect: its response is already on the way. */
  process({ id, operations, missing }: Push): void {
    const name = id.join();
    if (this.answered.has(name)) return;
    this.answered.add(name);
    const changes = this.changesOf(operations, missing);
    if (changes !== undefined && changes.length > 0)
      this.commits.push({ v: this.version + 1, kind: 'edit', changes, id });
    else this.answers.push({ id, version: this.version });
    if (changes === undefined) this.rejected++;
  }

  private changesOf(operations: readonly Operation[], missing: 'reject' | 'skip'): Change[] | undefined {
    this.db.run('BEGIN');
    this.db.all('PRAGMA defer_foreign_keys=ON');
    const failed = new Operations(this.db, this.tables).applyAll(operations, missing).length > 0;
    const changes = this.capture.drain();
    const isRejected = failed || this.violatesConstraints();
    this.db.run(isRejected ? 'ROLLBACK' : 'COMMIT');
    return isRejected ? undefined : changes;
  }

  private violatesConstraints(): boolean {
    return (
      this.db.all('PRAGMA foreign_key_check').length > 0 ||
      this.db.get('SELECT 1 FROM node WHERE x > 100') !== undefined
    );
  }
}
