/** Adds paths to validation errors, so that forms can show them at their fields. */
import type { ValidationError, Key } from '../api.js';
import { decodeKey } from '../capture/wire.js';
import type { Contract, Node, Table } from '../contract/model.js';
import { stepsOf } from '../contract/contract-schema.js';
import { encodeName } from './place.js';
import { listPath, rowPath } from './build-paths.js';

/** Adds the path to each error that names a table of the contract. */
export function withPaths(contract: Contract, errors: readonly ValidationError[]): ValidationError[] {
  return errors.map((each) => {
    const path = pathOf(contract, each);
    return path === undefined ? each : { ...each, path };
  });
}

function pathOf(contract: Contract, { table: name, key, pointer }: ValidationError): string | undefined {
  const table = contract.tables.get(String(name));
  if (table === undefined) return undefined;
  try {
    const parts = decodeKey(key ?? []);
    // An error about the length of a list belongs to the list.
    return parts.length < table.key.length ? listPath(table, parts) : inRow(table, parts, String(pointer ?? ''));
  } catch {
    return undefined;
  }
}

function inRow(table: Table, key: Key, pointer: string): string {
  const path = [rowPath(table, key)];
  let node: Node | undefined = table.root;
  for (const step of stepsOf(pointer)) {
    node = node.kind === 'branch' ? node.properties.get(step) : undefined;
    if (node === undefined) break;
    path.push(encodeName(step));
  }
  return path.join('/');
}
