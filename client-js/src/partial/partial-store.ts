/**
 * An ordinary store that starts without rows and loads only those that are about to be edited (SPEC N5). The console
 * uses it for projects of any size. It is not part of the public API: reads and subscriptions see only loaded rows.
 */
import type { Key, OpenOptions, Store } from '../api.js';
import { decodeKey, decodeValue, keyText, type Json } from '../capture/wire.js';
import { undoManagerOf } from '../bindings/source.js';
import { quoted } from '../capture/quote-sql.js';
import type { ContractChange } from '../contract/model.js';
import { readContract } from '../contract/read-contract.js';
import { applyConfirmed } from '../core/apply-commits.js';
import type { Change, Operation, ServerCommit } from '../core/core-types.js';
import { reversed } from '../core/net-changes.js';
import { addContractChange, writeVersion } from '../core/position.js';
import { insertSql } from '../core/write-statements.js';
import type { Engine } from '../engine/types.js';
import { StoreError } from '../errors.js';
import { internalsOf } from '../store/internals.js';
import { LoadedProject } from '../store/loaded.js';
import { openStoreOn } from '../store/open-store.js';
import type { LiveStore } from '../store/store.js';
import { Http } from '../sync/http.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import { Servers } from '../sync/servers.js';
import { tokenOf } from '../sync/token.js';
import { nestedRows, relatedRows, statementsFor, withParents, type Lookup } from './lookups.js';
import { NDJSON, readSqlLines, type SqlRows } from './sql-lines.js';

/** `project`: an id. */
type Options = Pick<OpenOptions, 'url' | 'project' | 'token'>;
interface Server {
  get<T>(path: string): Promise<{ body: T; headers: Headers }>;
  read(statements: { sql: string; params?: Json[] }[]): Promise<SqlRows>;
}

/** With more rows than this, the store starts again without rows as soon as no edit needs them. */
const MAX_ROWS = 20_000;

const rowId = (table: string, key: Key): string => table + keyText(key);

export async function openPartialStore(options: Options, overrides: Partial<Platform> = {}): Promise<PartialStore> {
  const { fetch, timers } = createPlatform(overrides);
  const server = serverOf(options, fetch, timers);
  const engine = await (await import('../engine/sqlite-wasm.js')).sqliteWasm();
  // The user's rights arrive with the websocket's `welcome`.
  const download = async () =>
    new Response(await emptyFile(engine, options.project, server), {
      headers: { 'sharelite-rights': '{"role":"reader"}' },
    });
  const store = await openStoreOn(options, {
    ...overrides,
    fetch: (url, init) => (url.endsWith('/db') ? download() : fetch(url, init)),
    select: (commits) => partial.select(commits),
  });
  const partial: PartialStore = new PartialStore(store, engine, server);
  return partial;
}

function serverOf({ url, project, token }: Options, fetch: Platform['fetch'], timers: Platform['timers']): Server {
  const accepting = (type: string) =>
    new Http(
      new Servers(url),
      (address, init) => fetch(address, { ...init, headers: { ...init?.headers, Accept: type } }),
      tokenOf(token, timers),
    );
  const json = accepting('application/json');
  const lines = accepting(NDJSON);
  return {
    get: (path) =>
      json.request('GET', `/projects/${project}/${path}`, async (response) => ({
        body: (await response.json()) as never,
        headers: response.headers,
      })),
    read: (statements) =>
      lines.request(
        'POST',
        `/projects/${project}/sql`,
        (response) => readSqlLines(response, statements.length),
        JSON.stringify({ statements }),
      ),
  };
}

/** The project's database without rows, at a current position of its changefeed. */
async function emptyFile(engine: Engine, project: string, server: Server): Promise<Uint8Array<ArrayBuffer>> {
  const schema = await server.read([
    {
      sql: "SELECT tbl_name, sql FROM sqlite_schema WHERE type IN ('table', 'index') AND sql NOT NULL ORDER BY type DESC",
    },
  ]);
  const contract = await server.get<Store['contract'] & { changes: ContractChange[] }>('contract');
  const feed = await server.get<{ commits: Pick<ServerCommit, 'v' | 'kind'>[]; digest: string }>(
    `commits?after=${schema.version}&limit=1`,
  );
  const {
    commits: [next],
    digest,
  } = feed.body;
  const { document, hash, changes } = contract.body;
  if (next?.kind === 'schema') return emptyFile(engine, project, server);
  const { tables } = readContract(document, hash);
  const db = engine.open();
  try {
    for (const [table, sql] of schema.rows[0] as string[][]) {
      // Loaded rows may refer to rows that are not loaded. The core applies commits without checking references if
      // the schema does not defer them.
      if (tables.has(table!) || table === '_sharelite') db.exec(sql!.replaceAll(' DEFERRABLE INITIALLY DEFERRED', ''));
    }
    db.run('INSERT INTO _sharelite(id, project, epoch, log_digest) VALUES (1, ?, ?, unhex(?))', [
      project,
      feed.headers.get('sharelite-epoch'),
      digest,
    ]);
    db.run('INSERT INTO _sharelite(id, contract_hash, contract) VALUES (2, ?, ?)', [hash, JSON.stringify(document)]);
    for (const change of changes) addContractChange(db, change);
    writeVersion(db, next?.v ?? schema.version);
    return new Uint8Array(db.export());
  } finally {
    db.close();
  }
}

export class PartialStore {
  /** Changes when the store has started again without rows, after a change of the contract, a reset or `MAX_ROWS`. */
  generation = 0;
  private loaded: LoadedProject;
  /** The rows that are kept up to date, including those that have been deleted since. */
  private trackedRows = new Set<string>();
  /** The changes that would undo this client's commits. */
  private undoable: Change[] = [];
  /** The commits that have arrived while rows are being fetched. */
  private commitsDuringFetch: ServerCommit[] | undefined;
  private queue: Promise<unknown> = Promise.resolve();

  constructor(
    readonly store: Store,
    private readonly engine: Engine,
    private readonly server: Server,
  ) {
    const internals = internalsOf(store);
    this.loaded = internals.loaded;
    store.on('status', () => {
      if (this.loaded === internals.loaded) return;
      this.loaded = internals.loaded;
      this.generation++;
      this.trackedRows = new Set();
      // The skipped commits may have been this client's, with cascades that its steps do not contain.
      this.undoable = [];
      undoManagerOf(store).clear();
    });
  }

  /** Whether the store knows the state of a row. */
  has(table: string, key: Key): boolean {
    return this.trackedRows.has(rowId(table, key));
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
    await this.prepare(this.undoable);
  }

  /** The changes of known rows. Throws for a change of the contract, so that the store loads its file again. */
  select(commits: ServerCommit[]): ServerCommit[] {
    return commits.map((commit) => {
      if (commit.steps !== undefined) throw new StoreError('reset', 'the contract has changed');
      this.commitsDuringFetch?.push(commit);
      const isOwn = commit.id?.[0] === this.store.status.client;
      const changes = commit.changes.filter((change) => {
        const id = rowId(change[1], change[2]);
        const isKnown = this.trackedRows.has(id);
        if (!isOwn) return isKnown;
        this.undoable.push(reversed(change));
        if (change[0] !== 'u') this.trackedRows.add(id);
        return isKnown || change[0] === 'i';
      });
      return { ...commit, changes };
    });
  }

  private table(name: string) {
    const table = this.loaded.contract.tables.get(name);
    if (table === undefined) throw new StoreError('contract_changed', `the contract no longer has a table ${name}`);
    return table;
  }

  private enqueue(load: () => Promise<void>): Promise<void> {
    const done = this.queue.then(async () => {
      if (this.trackedRows.size > MAX_ROWS && this.store.status.pending === 0 && this.store.drafts.length === 0)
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
    this.commitsDuringFetch = commitsDuringFetch;
    try {
      const { version, rows } = await this.server.read(statements.map(({ sql, params }) => ({ sql, params })));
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
      this.commitsDuringFetch = undefined;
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
        if (!this.trackedRows.has(id)) added.set(id, [sql, row]);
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
        for (const id of added.keys()) this.trackedRows.add(id);
      });
  }

  private clearRows(): void {
    this.rewrite((db) => {
      for (const table of this.loaded.core.tables.keys()) db.run(`DELETE FROM ${quoted(table)}`);
      this.trackedRows.clear();
      this.generation++;
    });
  }

  /** Changes the confirmed rows. Like a reload, this keeps pending mutations and drafts, and notifies subscribers. */
  private rewrite(change: (db: LoadedProject['db']) => void): void {
    const { core, project } = this.loaded;
    const db = this.engine.open(core.exportConfirmed());
    try {
      db.exec('PRAGMA foreign_keys=OFF');
      change(db);
      this.loaded = LoadedProject.load(this.engine, db.export(), project);
    } finally {
      db.close();
    }
    this.loaded.core.position.digest = core.position.digest;
    (this.store as LiveStore).replace(this.loaded);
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
