/** A loaded project: its database and core, its contract, and everything derived from the contract. */
import type { RowSelection, Tree } from '../api.js';
import { Core } from '../core/core.js';
import { Diverged } from '../core/core-errors.js';
import type { ServerCommit, Rename } from '../core/core-types.js';
import { readContractChanges } from '../core/position.js';
import { readContract } from '../contract/read-contract.js';
import { acceptFormer, renamed } from '../contract/renames.js';
import type { Contract } from '../contract/model.js';
import type { Db, Engine } from '../engine/types.js';
import { StoreError, attempt } from '../errors.js';
import { readPlace } from '../paths/read-tree.js';
import { Paths, type Place } from '../paths/place.js';
import { newRowCells } from '../paths/write-tree.js';
import type { FileScope } from '../sync/http.js';
import { readCommits } from '../sync/server-messages.js';
import { EditValidator } from '../validate/edit.js';
import { loadPatternEngine } from '../validate/patterns.js';

const POSITION = 'SELECT project FROM main."_sharelite" WHERE id=1';
const CONTRACT = 'SELECT contract_hash, contract FROM main."_sharelite" WHERE id=2';

export class LoadedProject {
  readonly core: Core;
  contract: Contract;
  paths: Paths;
  validator: EditValidator;
  /** The contracts that the page has seen before, newest first, and the one that it was written for. */
  private earlier: readonly Contract[] = [];
  private pinned: Contract | undefined;

  private constructor(
    readonly db: Db,
    readonly project: string,
    readonly engine: Engine['name'],
    readonly scope: FileScope,
  ) {
    this.contract = contractIn(db);
    this.paths = new Paths(this.contract);
    this.validator = validatorOf(this.contract);
    this.core = new Core(db, () => this.schemaChanged(), scope.signature !== undefined);
  }

  /** Throws StoreError if the bytes are not a database of this project. */
  static load(engine: Engine, bytes: Uint8Array, project: string, scope: FileScope = {}): LoadedProject {
    let db: Db | undefined;
    try {
      db = engine.open(bytes);
      const [found] = db.get(POSITION) ?? [];
      if (found !== project)
        throw new StoreError('wrong_project', `the server sent the database of ${String(found)}, not of ${project}`);
      return new LoadedProject(db, project, engine.name, scope);
    } catch (error) {
      db?.close();
      if (error instanceof StoreError) throw error;
      throw new StoreError('bad_file', `the server sent an invalid project database: ${(error as Error).message}`);
    }
  }

  /** The selection, unless the store holds the whole project despite it. */
  get selection(): RowSelection | undefined {
    return this.scope.signature === undefined ? undefined : this.scope.only;
  }

  /** Translates operations that were written for the contract with this stamp, and completes upserts. */
  present(stamp = this.contract.stamp): Rename {
    return (operation) => {
      const now = renamed(this.contract, operation, stamp);
      const table = now[0] === 's' ? this.contract.tables.get(now[1]) : undefined;
      return table ? ([...now.slice(0, 4), newRowCells(table)] as typeof now) : now;
    };
  }

  /** Takes over the pending mutations, drafts and contracts of the page after a reload. */
  adopt(before: LoadedProject): void {
    // The core reads the contract again, and translates from this one.
    this.contract = before.contract;
    this.earlier = before.earlier;
    this.pinned = before.pinned;
    this.core.adopt(before.core);
  }

  pin(contract: Contract): void {
    this.pinned = contract;
    this.acceptFormer();
    this.paths = new Paths(this.contract);
  }

  private acceptFormer(): void {
    for (const contract of this.earlier) acceptFormer(this.contract, contract);
    if (this.pinned) acceptFormer(this.contract, this.pinned, true);
  }

  /** Reads the contract again. Returns a function that translates operations from the one before. */
  private schemaChanged(): Rename {
    const before = this.contract;
    this.contract = contractIn(this.db);
    this.paths = new Paths(this.contract);
    this.validator = validatorOf(this.contract);
    if (before.stamp !== this.contract.stamp) this.earlier = [before, ...this.earlier];
    this.acceptFormer();
    return (operation) => renamed(this.contract, operation, before);
  }

  /** Applies commits from messages of the server, which may overlap. */
  catchUp(messages: readonly string[]): void {
    const commits: ServerCommit[] = [];
    let reached = this.core.version;
    let hasSpans = false;
    for (const { commits: all, digest, span } of messages.map(readCommits)) {
      if (span !== undefined && span.from > reached) throw new Diverged(span.to, `version ${reached + 1} is missing`);
      const end = span?.to ?? all.at(-1)?.v ?? reached;
      if (end < reached) continue;
      commits.push(...all.filter(({ v }) => v > reached));
      this.core.position.digest = digest;
      hasSpans ||= span !== undefined;
      reached = end;
    }
    this.core.receive(commits, [], undefined, hasSpans ? reached : undefined);
  }

  place(path: string): Place {
    return this.paths.place(path);
  }

  /** undefined if the contract has no such place. */
  find(path: string): Place | undefined {
    return attempt(() => this.place(path), true);
  }

  /** Like `find`, but warns in development. For reading. */
  findOrWarn(path: string): Place | undefined {
    return attempt(() => this.place(path));
  }

  read(path: string): Tree | undefined {
    const place = this.findOrWarn(path);
    return place && readPlace(this.db, place);
  }
}

function contractIn(db: Db): Contract {
  const [hash, text] = db.get(CONTRACT) ?? [];
  if (typeof hash !== 'string' || typeof text !== 'string')
    throw new StoreError('bad_file', 'the database has no contract');
  return readContract(JSON.parse(text) as Record<string, unknown>, hash, readContractChanges(db));
}

function validatorOf({ document, hash }: Contract): EditValidator {
  // `openStore` waits for this. If an upgrade brings the first pattern, only the server checks it for a moment.
  void loadPatternEngine(document);
  // Validation needs a model that `pinContract` does not change.
  return new EditValidator(readContract(document, hash));
}
