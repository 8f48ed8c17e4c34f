/** The contract, rows and grants with which the server tests its write check (tests/vectors/roles.json). */
import { readFileSync } from 'node:fs';
import type { Key, RowSelection } from '../src/api.js';
import type { Operation } from '../src/core/core-types.js';

interface RoleVectors {
  contract: Record<string, unknown>;
  rows: Operation[];
  grants: Record<string, { only: RowSelection | null; rights: { scope?: string }; rows_outside: [string, Key][] }>;
  cases: {
    grant: string;
    changes: Operation[];
    code: string | null;
    at?: [table: string, pointer: string | null];
    server_only?: boolean;
  }[];
}

export const ROLE_VECTORS = JSON.parse(
  readFileSync(new URL('../../tests/vectors/roles.json', import.meta.url), 'utf8'),
) as RoleVectors;
