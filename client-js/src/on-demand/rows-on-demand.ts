/** The source of rows of an `OnDemandStore`: it starts with empty tables, and follows only the rows that were loaded. */
import type { Key, Store } from '../api.js';
import { Callbacks } from '../callbacks.js';
import { keyText, type Json } from '../capture/wire.js';
import type { ContractChange } from '../contract/model.js';
import { readContract } from '../contract/read-contract.js';
import type { Change, Clients, ServerCommit } from '../core/core-types.js';
import { reversed } from '../core/net-changes.js';
import { addContractChange, writeVersion } from '../core/position.js';
import type { Engine } from '../engine/types.js';
import { StoreError } from '../errors.js';
import { isOf } from '../store/change-origin.js';
import { LoadedProject } from '../store/loaded.js';
import type { OpenedProject, RowSource } from '../store/row-source.js';
import type { Http } from '../sync/http.js';
import { NDJSON, readSqlLines, type SqlRows } from './sql-lines.js';

export const rowId = (table: string, key: Key): string => table + keyText(key);

export class RowsOnDemand implements RowSource {
  /** The ids of the rows that are kept up to date, including those that have been deleted since. */
  readonly tracked = new Set<string>();
  /** The changes that would undo this client's commits. */
  undoable: Change[] = [];
  /** Emitted with each commit, before any of its changes are removed. */
  readonly selected = new Callbacks<[ServerCommit]>();

  constructor(
    private readonly http: Http,
    readonly engine: Engine,
  ) {}

  async load(project: string): Promise<OpenedProject> {
    const loaded = LoadedProject.load(this.engine, await this.emptyFile(project), project);
    // The user's rights arrive with the server's `welcome`.
    return { loaded, identity: { role: 'reader' } };
  }

  /** The changes of known rows. Throws for a change of the contract, so that the store loads its file again. */
  filter(commits: ServerCommit[], own: Clients): ServerCommit[] {
    return commits.map((commit) => {
      if (commit.steps !== undefined) throw new StoreError('reset', 'the contract has changed');
      this.selected.emit(commit);
      const isOwn = isOf(commit, own);
      const changes = commit.changes.filter((change) => {
        const id = rowId(change[1], change[2]);
        const isKnown = this.tracked.has(id);
        if (!isOwn) return isKnown;
        this.undoable.push(reversed(change));
        if (change[0] !== 'u') this.tracked.add(id);
        return isKnown || change[0] === 'i';
      });
      return { ...commit, changes };
    });
  }

  /** Runs SQL statements on the server. */
  read(project: string, statements: { sql: string; params?: Json[] }[]): Promise<SqlRows> {
    const readRows = (response: Response): Promise<SqlRows> => readSqlLines(response, statements.length);
    return this.http.request('POST', `/projects/${project}/sql`, readRows, JSON.stringify({ statements }), NDJSON);
  }

  /** The project's database without rows, at a current position of its changefeed. */
  private async emptyFile(project: string): Promise<Uint8Array> {
    const schema = await this.read(project, [
      {
        sql: "SELECT tbl_name, sql FROM sqlite_schema WHERE type IN ('table', 'index') AND sql NOT NULL ORDER BY type DESC",
      },
    ]);
    const contract = await this.get<Store['contract'] & { changes: ContractChange[] }>(project, 'contract');
    const feed = await this.get<{ commits: Pick<ServerCommit, 'v' | 'kind'>[]; digest: string }>(
      project,
      `commits?after=${schema.version}&limit=1`,
    );
    const {
      commits: [next],
      digest,
    } = feed.body;
    const { document, hash, changes } = contract.body;
    if (next?.kind === 'schema') return this.emptyFile(project);
    const { tables } = readContract(document, hash);
    const db = this.engine.open();
    try {
      for (const [table, sql] of schema.rows[0] as string[][]) {
        // Loaded rows may refer to rows that are not loaded. The core applies commits without checking references if
        // the schema does not defer them.
        if (tables.has(table!) || table === '_sharelite')
          db.exec(sql!.replaceAll(' DEFERRABLE INITIALLY DEFERRED', ''));
      }
      db.run('INSERT INTO _sharelite(id, project, epoch, log_digest) VALUES (1, ?, ?, unhex(?))', [
        project,
        feed.headers.get('sharelite-epoch'),
        digest,
      ]);
      db.run('INSERT INTO _sharelite(id, contract_hash, contract) VALUES (2, ?, ?)', [hash, JSON.stringify(document)]);
      for (const change of changes) addContractChange(db, change);
      writeVersion(db, next?.v ?? schema.version);
      return db.export();
    } finally {
      db.close();
    }
  }

  private get<T>(project: string, path: string): Promise<{ body: T; headers: Headers }> {
    const read = async (response: Response) => ({ body: (await response.json()) as T, headers: response.headers });
    return this.http.request('GET', `/projects/${project}/${path}`, read, null, 'application/json');
  }
}
