/**
 * The row in `_sharelite` that stores the version of a file.
 *
 * A client updates the version with each commit. It does not know the server's sequence number and digests, so these
 * keep their values from when the file was loaded. In an exported file, they belong to an earlier version than
 * `version`.
 */
import { toHex } from '../capture/base64.js';
import type { Db } from '../engine/types.js';
import type { ServerCommit } from './core-types.js';

const READ = 'SELECT epoch, version, log_digest FROM main."_sharelite" WHERE id=1';
const MOVE = 'UPDATE main."_sharelite" SET version=? WHERE id=1';
const ADOPT = 'UPDATE main."_sharelite" SET contract_hash=?, contract=? WHERE id=2';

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
    version: Number(new DataView(version.buffer, version.byteOffset).getBigUint64(0)),
    digest: toHex(digest.subarray(0, 8)),
  };
}

export function writeVersion(db: Db, version: number): void {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(version));
  db.run(MOVE, [bytes]);
}

export function writeContract(db: Db, commit: ServerCommit): void {
  if (commit.contract === undefined) return;
  db.run(ADOPT, [commit.contract_hash ?? null, JSON.stringify(commit.contract)]);
}
