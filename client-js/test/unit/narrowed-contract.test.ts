/** The client finds the server's tables and columns in the contract of a scope. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { readContract } from '../../src/contract/read-contract.js';

const { document, columns } = JSON.parse(
  readFileSync(new URL('../../../tests/vectors/narrowed_contract.json', import.meta.url), 'utf8'),
) as { document: Record<string, unknown>; columns: Record<string, string[]> };

it('reads the columns that the server has stored for a narrowed contract', () => {
  const { tables } = readContract(document, 'hash');
  expect(Object.fromEntries([...tables].map(([name, table]) => [name, table.columns]))).toEqual(columns);
});
