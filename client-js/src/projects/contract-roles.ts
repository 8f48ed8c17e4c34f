/** The roles of a contract with their parameters, and how a form shows and reads the values of these. */
import type { Schema } from '../contract/contract-schema.js';
import type { Leaf } from '../contract/model.js';
import { readContract } from '../contract/read-contract.js';
import { invalid } from '../errors.js';
import type { ContractRole, RoleParameter } from './projects-api.js';

type Clause = Record<string, unknown>;
type Condition = boolean | Clause | Clause[];
type Rules = Record<string, { read?: Condition; write?: Condition }>;

/** Commas of both languages. */
const SEPARATOR = /[,，、]/;

/** The server has verified the document. */
export function rolesOf(document: Schema, hash: string): ContractRole[] {
  const { tables } = readContract(document, hash);
  return Object.entries((document['x-access'] ?? {}) as Record<string, Rules>).map(([name, rules]) => {
    const parameters = new Map<string, RoleParameter>();
    for (const [table, { read, write }] of Object.entries(rules)) {
      const clauses = [read, write].flat().filter((clause) => typeof clause === 'object');
      for (const [column, value] of clauses.flatMap((clause) => Object.entries(clause))) {
        const type = typeOf(tables.get(table)?.root.leaves.find((leaf) => leaf.column === column));
        const isLimit = typeof value === 'object' && value !== null && !Array.isArray(value);
        for (const used of (isLimit ? Object.values(value) : [value]).flat().flatMap(parameterName)) {
          parameters.set(used, { name: used, type, isList: !isLimit && parameters.get(used)?.isList !== false });
        }
      }
    }
    return { name, parameters: [...parameters.values()] };
  });
}

/** `$$` begins a constant. */
function parameterName(value: unknown): string[] {
  const isParameter = typeof value === 'string' && /^\$(?!\$|user$|readable$)/.test(value);
  return isParameter ? [value.slice(1)] : [];
}

function typeOf(leaf: Leaf | undefined): RoleParameter['type'] {
  if (leaf === undefined || leaf.kinds.has('string')) return 'string';
  return leaf.form === 'boolean' ? 'boolean' : 'number';
}

/**
 * The value of a parameter from what a user has typed: values separated by commas, or a JSON list or range. An empty text
 * matches no row. Throws StoreError with the code `invalid` if a value has the wrong type.
 */
export function readParameter(parameter: RoleParameter, text: string): unknown {
  const value = parse(parameter, text.trim());
  if (value !== undefined) return value;
  const expected = { string: 'text or a list', number: 'a number', boolean: 'true or false' }[parameter.type];
  throw invalid(`${parameter.name} must be ${expected}`, { path: parameter.name });
}

/** The text from which `readParameter` reads a value that matches the same rows. */
export function parameterText(parameter: RoleParameter, value: unknown): string {
  const items = [value ?? []].flat();
  const plain = items.join(', ');
  if (JSON.stringify([parse(parameter, plain)].flat()) === JSON.stringify(items) && value !== null) return plain;
  return JSON.stringify(typeof value === 'object' && value !== null ? value : [value]);
}

/** undefined if the text is invalid. */
function parse({ type, isList }: RoleParameter, text: string): unknown {
  if (/^[[{]/.test(text)) return parseJson(text);
  const items = (isList ? text.split(SEPARATOR) : [text]).map((item) => item.trim()).filter((item) => item !== '');
  const values = type === 'string' ? items : items.map(parseJson);
  // A larger integer would be rounded, and name another row.
  const isValid = (value: unknown): boolean =>
    typeof value === type && !(Number.isInteger(value) && !Number.isSafeInteger(value));
  if (!values.every(isValid)) return undefined;
  return isList || values.length === 0 ? values : values[0];
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
