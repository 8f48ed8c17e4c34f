/** The confirmed rows, their version, and how commits are applied to them. */
import { readTables } from '../capture/tables.js';
import type { Db } from '../engine/types.js';
import type { Edits } from './core-edits.js';
import { Diverged } from './core-errors.js';
import { NetChanges } from './net-changes.js';
import { type Position, readPosition, writeContract, writeVersion } from './position.js';
import type { ServerCommit, TableInfo } from './core-types.js';
import { applyConfirmed } from './apply-commits.js';

export class Confirmed {
  readonly position: Position;
  tables: Map<string, TableInfo>;
  /** Commits up to `version` that the rows do not have yet, and their net changes. */
  private deferred: { commits: ServerCommit[]; net: NetChanges } | undefined;

  constructor(
    private readonly db: Db,
    private readonly isScoped: boolean,
  ) {
    this.position = readPosition(db);
    this.tables = readTables(db);
  }

  get version(): number {
    return this.position.version;
  }

  /** Returns the commits that are new here. Throws `Diverged` if one before them is missing. */
  fresh(commits: readonly ServerCommit[], allowsGaps: boolean): ServerCommit[] {
    const fresh = commits.filter((commit) => commit.v > this.version);
    if (allowsGaps) return fresh;
    fresh.forEach((commit, i) => {
      const wanted = this.version + 1 + i;
      if (commit.v !== wanted) throw new Diverged(commit.v, `version ${wanted} is missing`);
    });
    return fresh;
  }

  get deferredCount(): number {
    return this.deferred?.commits.length ?? 0;
  }

  /** Advances the version, and leaves the commits to `catchUp`. They must not change the schema. */
  defer(commits: readonly ServerCommit[], version: number): void {
    if (version <= this.version) return;
    this.deferred ??= { commits: [], net: new NetChanges() };
    for (const commit of commits) {
      this.deferred.commits.push(commit);
      for (const change of commit.changes) this.deferred.net.add(change);
    }
    this.position.version = version;
  }

  /** Applies the deferred commits like `apply`, and writes each row only once if possible. */
  catchUp(edits: Edits): void {
    if (this.deferred === undefined) return;
    const { version, deferred } = this;
    try {
      this.apply([{ v: version, kind: 'edit', changes: deferred.net.changes() }], version, edits);
    } catch (error) {
      if (!(error instanceof Diverged)) throw error;
      // Unique values may collide unless the changes have their original order.
      this.apply(deferred.commits, version, edits);
    }
    this.deferred = undefined;
  }

  /**
   * Applies all commits in one transaction, or none and throws `Diverged`. Must be called outside of a transaction.
   * Changes are not captured. Foreign keys are turned off only if they could have an effect, because that makes SQLite
   * prepare every statement again.
   */
  apply(commits: readonly ServerCommit[], version: number, { capture, references, deferred }: Edits): void {
    const isAffected = ({ steps, changes }: ServerCommit): boolean =>
      steps !== undefined || references.mayCascade(changes) || (this.isScoped && references.mayDangle(changes));
    const off = !deferred || commits.some(isAffected);
    if (off) this.db.all('PRAGMA foreign_keys=OFF');
    try {
      this.transaction(version, () => {
        capture.enable(false);
        for (const commit of commits) this.write(commit);
        writeVersion(this.db, version);
        capture.enable(true);
      });
    } catch (error) {
      this.tables = readTables(this.db);
      throw error;
    } finally {
      if (off) this.db.all('PRAGMA foreign_keys=ON');
    }
    this.position.version = version;
  }

  private transaction(version: number, action: () => void): void {
    this.db.run('BEGIN');
    try {
      action();
      this.db.run('COMMIT');
    } catch (error) {
      this.db.run('ROLLBACK');
      // Violated references are reported at COMMIT.
      throw error instanceof Diverged ? error : new Diverged(version, String(error), { cause: error });
    }
  }

  private write(commit: ServerCommit): void {
    if (commit.steps !== undefined) this.runSteps(commit, commit.steps);
    applyConfirmed(this.db, this.tables, commit.v, commit.changes);
  }

  /** The server generates these statements from a closed grammar, and all clients run the same text. */
  private runSteps(commit: ServerCommit, steps: readonly string[]): void {
    try {
      this.db.storedTriggers(true);
      for (const step of steps) this.db.exec(step);
      this.db.storedTriggers(false);
    } catch (error) {
      throw new Diverged(commit.v, String(error), { cause: error });
    }
    writeContract(this.db, commit);
    this.tables = readTables(this.db);
  }
}
