/** A loaded project: its database and core, its contract, and everything derived from the contract. */
import type { Tree } from '../api.js';
import { Core } from '../core/core.js';
import type { ServerCommit, Rename } from '../core/core-types.js';
import { readContract } from '../contract/read-contract.js';
import { acceptFormer, renamed } from '../contract/renames.js';
import type { Contract } from '../contract/model.js';
import type { Db, Engine } from '../engine/types.js';
import { StoreError, attempt } from '../errors.js';
import { readPlace } from '../paths/read-tree.js';
import { Paths, type Place } from '../paths/place.js';
import { readCommits, type Identity } from '../sync/server-messages.js';
import { EditRules } from '../validate/edit.js';

const POSITION = 'SELECT project FROM main."_sharelite" WHERE id=1';
const CONTRACT = 'SELECT contract_hash, contract FROM main."_sharelite" WHERE id=2';

export class LoadedProject {
  readonly core: Core;
  contract!: Contract;
  paths!: Paths;
  rules!: EditRules;

  private constructor(
    readonly db: Db,
    readonly project: string,
  ) {
    this.readContract();
    this.core = new Core(db, () => {
      const before = this.contract;
      this.readContract();
      acceptFormer(this.contract, before);
      return (operation) => renamed(this.contract, operation, before);
    });
  }

  /** Throws StoreError if the bytes are not a database of this project. */
  static load(engine: Engine, bytes: Uint8Array, project: string): LoadedProject {
    let db: Db | undefined;
    try {
      db = engine.open(bytes);
      const [found] = db.get(POSITION) ?? [];
      if (found !== project)
        throw new StoreError('wrong_project', `the server sent the database of ${String(found)}, not of ${project}`);
      return new LoadedProject(db, project);
    } catch (error) {
      db?.close();
      if (error instanceof StoreError) throw error;
      throw new StoreError('bad_file', `the server sent an invalid project database: ${(error as Error).message}`);
    }
  }

  /** Translates an operation that was written for an earlier contract. */
  readonly present: Rename = (operation) => renamed(this.contract, operation);

  private readContract(): void {
    const [hash, text] = this.db.get(CONTRACT) ?? [];
    if (typeof hash !== 'string' || typeof text !== 'string')
      throw new StoreError('bad_file', 'the database has no contract');
    this.contract = readContract(JSON.parse(text) as Record<string, unknown>, hash);
    this.paths = new Paths(this.contract);
    // Validation needs a model that `pinContract` does not change.
    this.rules = new EditRules(readContract(this.contract.document, hash));
  }

  /** Applies commits from messages of the server, which may overlap. */
  catchUp(messages: readonly string[]): void {
    const commits: ServerCommit[] = [];
    for (const message of messages.map(readCommits)) {
      const reached = commits.at(-1)?.v ?? this.core.version;
      commits.push(...message.commits.filter(({ v }) => v > reached));
      this.core.position.digest = message.digest;
    }
    this.core.receive(commits);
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

/** A project that was downloaded or read from the device. */
export interface OpenedProject {
  loaded: LoadedProject;
  who: Identity;
}
