/**
 * An ordinary store that starts without rows and loads only those that are about to be edited (SPEC N1). The console
 * uses it for projects of any size.
 */
import type { Key, OpenOptions, Store, Value } from '../api.js';
import { decodeKey, decodeValue, encodeValue, type Json } from '../capture/wire.js';
import { undoManagerOf } from '../bindings/source.js';
import { quoted } from '../capture/quote-sql.js';
import { applyConfirmed } from '../core/apply-commits.js';
import type { Operation, ServerCommit } from '../core/core-types.js';
import { insertSql } from '../core/write-statements.js';
import { StoreError } from '../errors.js';
import { LoadedProject } from '../store/loaded.js';
import { startStore } from '../store/open-store.js';
import type { LiveStore } from '../store/store.js';
import { startEngine } from '../store/whole-file.js';
import { Http } from '../sync/http.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import { nestedRows, relatedRows, statementsFor, withParents, type Lookup } from './lookups.js';
import { rowId, RowsOnDemand } from './rows-on-demand.js';

/** With more rows than this, the store starts again without rows as soon as no edit needs them. */
const MAX_ROWS = 20_000;

/** Opens a project without loading any rows. `project` must be an id. Rejects with StoreError if that fails. */
export async function openOnDemandStore(
  options: Pick<OpenOptions, 'url' | 'project' | 'token'>,
  overrides: Partial<Platform> = {},
): Promise<OnDemandStore> {
  const platform = createPlatform(overrides);
  const http = new Http(options, platform);
  const source = new RowsOnDemand(http, await startEngine({}, platform.timers)());
  return new OnDemandStore(await startStore(source, await source.load(options.project), http, platform), source);
}

/** A store that holds only the rows that you load. Its reads and subscriptions see no other rows. */
export class OnDemandStore {
  /** Edit the loaded rows through this store. */
  readonly store: Store;
  /** Changes when the store has started again without rows, after a change of the contract, a reset or 20,000 rows. */
  generation = 0;
  private loaded: LoadedProject;
  private queue: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor(
    private readonly live: LiveStore,
    private readonly source: RowsOnDemand,
  ) {
    this.store = live;
    this.loaded = live.loaded;
    live.on('status', () => {
      if (this.loaded === live.loaded) return;
      this.loaded = live.loaded;
      this.generation++;
      source.tracked.clear();
      // The skipped commits may have been this client's, with cascades that its steps do not contain.
      source.undoable = [];
      undoManagerOf(live).clear();
    });
  }

  /** Whether the store knows the state of a row. */
  has(table: string, key: Key): boolean {
    return this.source.tracked.has(rowId(table, key));
  }

  /** Loads rows by their keys. All loads finish in the order in which they began. */
  loadRows(table: string, keys: readonly Key[]): Promise<void> {
    return this.enqueue(() => this.fetch(keys.flatMap((key) => withParents(this.table(table), key))));
  }

  /**
   * Loads what the store needs to apply and validate operations. Write as soon as this resolves. `withLists`: also all
   * items of the nested lists of the first operation's row.
   */
  prepare(operations: readonly Operation[], withLists = false): Promise<void> {
    return this.enqueue(async () => {
      await this.fetch(operations.flatMap(([, table, key]) => withParents(this.table(table), key)));
      const lists = withLists ? nestedRows(this.table(operations[0]![1]), operations[0]![2]) : [];
      await this.fetch([...lists, ...relatedRows(this.loaded, operations)]);
    });
  }

  /** Like `prepare` for the next undo or redo. Only the server's commit says what a mutation has changed by cascades. */
  async prepareUndo(): Promise<void> {
    await this.until(() => this.store.status.pending === 0);
    await this.prepare(this.source.undoable);
  }

  /** The rows of a read-only SQL statement that runs on the server, and therefore sees the rows that are not loaded. */
  async queryServer(sql: string, params: readonly Value[] = []): Promise<Value[][]> {
    const statement = { sql, params: params.map((value) => encodeValue(value)) };
    const { rows } = await this.source.read(this.store.project, [statement]);
    return rows[0]!.map((row) => row.map(decodeValue) as Value[]);
  }

  private table(name: string) {
    const table = this.loaded.contract.tables.get(name);
    if (table === undefined) throw new StoreError('contract_changed', `the contract no longer has a table ${name}`);
    return table;
  }

  private enqueue(load: () => Promise<void>): Promise<void> {
    const done = this.queue.then(async () => {
      if (this.source.tracked.size > MAX_ROWS && this.store.status.pending === 0 && this.store.drafts.length === 0)
        this.clearRows();
      let generation: number;
      do {
        generation = this.generation;
        await load();
      } while (generation !== this.generation);
    });
    // The caller gets the error; later loads run regardless.
    this.queue = Promise.allSettled([done]);
    return done;
  }

  private async fetch(lookups: readonly Lookup[]): Promise<void> {
    const isKnown = ({ table, columns, values }: Lookup) =>
      String(columns) === String(this.table(table).key) && this.has(table, values as Key);
    const statements = statementsFor(
      this.loaded,
      lookups.filter((lookup) => !isKnown(lookup)),
    );
    if (statements.length === 0) return;
    const { generation } = this;
    const startVersion = this.store.status.version;
    const commitsDuringFetch: ServerCommit[] = [];
    const unsubscribe = this.source.selected.add((commit) => commitsDuringFetch.push(commit));
    try {
      const { version, rows } = await this.source.read(
        this.store.project,
        statements.map(({ sql, params }) => ({ sql, params })),
      );
      if (version < startVersion && generation === this.generation)
        throw new StoreError(
          'unavailable',
          `the server answered with version ${version}, behind the ${startVersion} that it sent before; try again`,
        );
      await this.until(() => this.store.status.version >= version || generation !== this.generation);
      if (generation === this.generation)
        this.add(
          statements.map(({ table }, at) => [table, rows[at]!]),
          commitsDuringFetch.filter(({ v }) => v > version),
        );
    } finally {
      unsubscribe();
    }
  }

  /** Adds the rows that are new here, and applies the commits to them that the store has received since they were read. */
  private add(found: [table: string, rows: Json[][]][], later: readonly ServerCommit[]): void {
    const { tables } = this.loaded.core;
    const added = new Map<string, [sql: string, row: Json[]]>();
    for (const [name, rows] of found) {
      const table = tables.get(name)!;
      const sql = insertSql(table);
      for (const row of rows) {
        const id = rowId(name, decodeKey(row.slice(0, table.key.length)));
        if (!this.source.tracked.has(id)) added.set(id, [sql, row]);
      }
    }
    if (added.size > 0)
      this.rewrite((db) => {
        for (const [sql, row] of added.values()) db.run(sql, row.map(decodeValue));
        for (const { v, changes } of later)
          applyConfirmed(
            db,
            tables,
            v,
            changes.filter(([, table, key]) => added.has(rowId(table, key))),
          );
        for (const id of added.keys()) this.source.tracked.add(id);
      });
  }

  private clearRows(): void {
    this.rewrite((db) => {
      for (const table of this.loaded.core.tables.keys()) db.run(`DELETE FROM ${quoted(table)}`);
      this.source.tracked.clear();
      this.generation++;
    });
  }

  /** Changes the confirmed rows. Like a reload, this keeps pending mutations and drafts, and notifies subscribers. */
  private rewrite(change: (db: LoadedProject['db']) => void): void {
    const { core, project } = this.loaded;
    const db = this.source.engine.open(core.exportConfirmed());
    try {
      db.exec('PRAGMA foreign_keys=OFF');
      change(db);
      this.loaded = LoadedProject.load(this.source.engine, db.export(), project);
    } finally {
      db.close();
    }
    this.loaded.core.position.digest = core.position.digest;
    this.live.replace(this.loaded);
  }

  /** Rejects if the store is closed first. */
  private until(isReady: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = (): void => {
        if (this.store.status.connection === 'closed') reject(new StoreError('closed', 'the store is closed'));
        else if (isReady()) resolve();
        else return;
        unsubscribe();
      };
      const unsubscribe = this.store.on('status', check);
      check();
    });
  }
}
