/** The initial database file of a project, created from its contract as the server does it. */
import { quoted } from '../../src/capture/quote-sql.js';
import type { Contract, Leaf, Table } from '../../src/contract/model.js';
import { readContract } from '../../src/contract/read-contract.js';
import type { Engine } from '../../src/engine/types.js';

const METADATA_TABLE = `CREATE TABLE "_sharelite"(id INTEGER PRIMARY KEY, project TEXT, epoch TEXT, seq BLOB, version BLOB,
  log_digest BLOB, row_digest BLOB, contract_hash TEXT, contract TEXT, names TEXT) STRICT`;

export function initialFile(engine: Engine, document: object, project: string, epoch: string): Uint8Array {
  const contract = readContract(document as Record<string, unknown>, 'hash-1');
  const db = engine.open();
  db.exec(METADATA_TABLE);
  db.run('INSERT INTO "_sharelite"(id, project, epoch, version, log_digest) VALUES(1, ?, ?, ?, zeroblob(32))', [
    project,
    epoch,
    version(1),
  ]);
  db.run('INSERT INTO "_sharelite"(id, contract_hash, contract) VALUES(2, ?, ?)', [
    contract.hash,
    JSON.stringify(document),
  ]);
  for (const sql of createSql(contract)) db.exec(sql);
  for (const table of contract.tables.values())
    if (table.singleton) db.exec(`INSERT INTO ${quoted(table.name)}(_id) VALUES(1)`);
  const bytes = new Uint8Array(db.export());
  db.close();
  return bytes;
}

export function createSql(contract: Contract): string[] {
  return [...contract.tables.values()].map(tableSql);
}

function tableSql(table: Table): string {
  const columns = table.columns.map(
    (column) => `${quoted(column)} ${table.types.get(column)}${table.key.includes(column) ? ' NOT NULL' : ''}`,
  );
  const parent = table.key.slice(0, -table.own.length).map(quoted).join(', ');
  const reference =
    table.parent === undefined
      ? []
      : [
          `FOREIGN KEY(${parent}) REFERENCES ${quoted(table.parent.name)}(${table.parent.key.map(quoted).join(', ')}) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED`,
        ];
  const declared = table.root.leaves.flatMap(constraints);
  return `CREATE TABLE ${quoted(table.name)}(${[...columns, `PRIMARY KEY(${table.key.map(quoted).join(', ')})`, ...reference, ...declared].join(', ')}) STRICT`;
}

/** The `x-sql` settings of a property, as far as tests need them. */
function constraints({ column, schema }: Leaf): string[] {
  const {
    references,
    onDelete = 'no action',
    unique,
  } = (schema['x-sql'] ?? {}) as {
    references?: string | { table: string; column: string };
    onDelete?: string;
    unique?: boolean;
  };
  const target =
    typeof references === 'object'
      ? `${quoted(references.table)}(${quoted(references.column)})`
      : references && quoted(references);
  return [
    ...(unique ? [`UNIQUE(${quoted(column)})`] : []),
    ...(target === undefined
      ? []
      : [`FOREIGN KEY(${quoted(column)}) REFERENCES ${target} ON DELETE ${onDelete} DEFERRABLE INITIALLY DEFERRED`]),
  ];
}

function version(number: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(number));
  return bytes;
}
