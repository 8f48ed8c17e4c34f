/** The row digest: a number that is equal for equal rows, regardless of the order in which they were written. */
import { sha256 } from '@noble/hashes/sha2.js';
import { quoted } from '../src/capture/quote-sql.js';
import { readTables } from '../src/capture/tables.js';
import type { Value } from '../src/api.js';
import type { Db } from '../src/engine/types.js';
import { Packer } from './msgpack.js';
import { properties } from '../src/core/write-statements.js';
import type { TableInfo } from '../src/core/core-types.js';
import { toHex } from '../src/capture/base64.js';

const MODULUS = 1n << 128n;

/** The digest of all visible rows, including pending mutations and drafts, as 32 hexadecimal digits. */
export function rowDigest(db: Db): string {
  let total = 0n;
  const packer = new Packer();
  for (const table of readTables(db).values()) total += tableDigest(db, table, packer);
  return (total % MODULUS).toString(16).padStart(32, '0');
}

function tableDigest(db: Db, table: TableInfo, packer: Packer): bigint {
  const columns = [...table.key, ...properties(table)];
  const cells = columns.flatMap((column) => [`typeof(${quoted(column)})='real'`, quoted(column)]);
  let total = 0n;
  for (const row of db.all(`SELECT ${cells.join(',')} FROM main.${quoted(table.name)}`)) {
    columns.forEach((column, i) => {
      const value = row[2 * i + 1]!;
      if (value === null) return;
      packer.array(4).text(table.name).array(table.key.length);
      table.key.forEach((_, k) => pack(packer, row[2 * k]!, row[2 * k + 1]!));
      pack(packer.text(column), row[2 * i]!, value);
      total += first128(sha256(packer.take()));
    });
  }
  return total;
}

function pack(packer: Packer, isReal: Value, value: Value): void {
  packer.cell(value!, isReal === 1);
}

function first128(hash: Uint8Array): bigint {
  return BigInt(`0x${toHex(hash.subarray(0, 16))}`);
}
