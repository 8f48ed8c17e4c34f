/**
 * The row in `_sharelite` that stores the version of a file.
 *
 * A client updates the version with each commit. It does not know the server's sequence number and digests, so these
 * keep their values from when the file was loaded. In an exported file, they belong to an earlier version than
 * `version`.
 */
import { toHex } from '../capture/base64.js';
import type { ContractChange, NameChanges } from '../contract/model.js';
import type { Db } from '../engine/types.js';
import type { ServerCommit } from './core-types.js';

const READ = 'SELECT epoch, version, log_digest FROM main."_sharelite" WHERE id=1';
const MOVE = 'UPDATE main."_sharelite" SET version=? WHERE id=1';
const ADOPT = 'UPDATE main."_sharelite" SET contract_hash=?, contract=? WHERE id=2';
/** The rows after the contract record its changes. */
const ADD_CHANGE = 'INSERT INTO main."_sharelite"(version, contract_hash, names) VALUES (?, ?, ?)';
const CHANGES = 'SELECT version, contract_hash, names FROM main."_sharelite" WHERE id>2 ORDER BY id';
const HASH = 'SELECT contract_hash FROM main."_sharelite" WHERE id=2';

export interface Position {
  epoch: string;
  version: number;
  /**
   * Shortened digest of the server's log at this version. It tells apart logs that reached the same version with
   * different commits.
   */
  digest: string;
}

export function readPosition(db: Db): Position {
  const [epoch, version, digest] = db.get(READ) ?? [];
  if (!(version instanceof Uint8Array) || version.length !== 8 || !(digest instanceof Uint8Array))
    throw new Error('this file is not a project database');
  return {
    epoch: String(epoch),
    version: decodeVersion(version),
    digest: toHex(digest.subarray(0, 8)),
  };
}

export function writeVersion(db: Db, version: number): void {
  db.run(MOVE, [encodeVersion(version)]);
}

export function writeContract(db: Db, { v, contract, contract_hash, names = {} }: ServerCommit): void {
  if (contract === undefined) return;
  const [former] = db.get(HASH) ?? [];
  if (typeof former === 'string') addContractChange(db, { version: v, former, names });
  db.run(ADOPT, [contract_hash ?? null, JSON.stringify(contract)]);
}

export function addContractChange(db: Db, { version, former, names }: ContractChange): void {
  db.run(ADD_CHANGE, [encodeVersion(version), former, JSON.stringify(names)]);
}

export function readContractChanges(db: Db): ContractChange[] {
  return db.all(CHANGES).map(([version, former, names]) => ({
    version: decodeVersion(version as Uint8Array),
    former: former as string,
    names: JSON.parse(names as string) as NameChanges,
  }));
}

function encodeVersion(version: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(version));
  return bytes;
}

function decodeVersion(bytes: Uint8Array): number {
  return Number(new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0));
}
