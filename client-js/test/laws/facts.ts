/**
 * A project as a flat set of facts, which can be compared one by one. A row keeps its facts when it moves.
 *
 *   'wall': 'element'        a row, and its table
 *   'fire': 'wall'           a nested row, and its parent
 *   'wall.name': 'North'     a property
 *   'wall.report.dry': 1     a word of a shared text, and how often it occurs
 */
import type { Store } from '../../src/index.js';
import { openText } from '../../src/text/index.js';
import { FORMER_NAMES, REFERENCES, SHARED_TEXTS } from './building.js';

/** In a change, undefined removes the fact. */
export type Facts = Record<string, string | number | undefined>;
type Row = { id: string; [property: string]: string | number | Row[] };

const TABLES = ['element', 'comment', 'total'];

export const rowOf = (fact: string): string => fact.split('.')[0]!;
export const propertyOf = (fact: string): string | undefined => fact.split('.')[1];
export const isRow = (fact: string): boolean => !fact.includes('.');

/** What a store shows, with the rows in their order. */
export function readFacts(store: Store): Facts {
  const facts: Facts = {};
  const readRow = ({ id, ...properties }: Row, parent: string, list: string): void => {
    facts[id] = id in facts ? `${facts[id]} and ${parent}` : parent;
    for (const [name, value] of Object.entries(properties)) {
      const property = FORMER_NAMES[name] ?? name;
      const fact = `${id}.${property}`;
      const path = `${list}/${id}/${name}`;
      if (Array.isArray(value)) for (const child of value) readRow(child, id, path);
      else if (SHARED_TEXTS.includes(property))
        for (const word of readWords(store, path)) facts[`${fact}.${word}`] = Number(facts[`${fact}.${word}`] ?? 0) + 1;
      else facts[fact] = simplify(property, value);
    }
  };
  for (const table of TABLES) for (const row of store.get(table) as Row[]) readRow(row, table, table);
  // Stored triggers maintain the total, so the difference stays 0 whichever edits take effect.
  for (const { area = 0 } of store.get('element') as Row[])
    facts['sum.area'] = Number(facts['sum.area']) - Number(area);
  return facts;
}

function readWords(store: Store, path: string): string[] {
  const text = openText(store, path);
  const words = text.value.match(/\S+/g) ?? [];
  text.close();
  return words;
}

/** Leaves out what the client generates: the id of an asset, and a position before all others. */
function simplify(property: string, value: string | number): string | number {
  if (property === 'photo') return String(value).split('/').at(-1)!;
  return property === 'rank' && String(value) < 'a1' ? 'first' : value;
}

export function differences(one: Facts, other: Facts): string[] {
  return Object.keys({ ...one, ...other }).filter((fact) => one[fact] !== other[fact]);
}

export function pick(facts: Facts, names: readonly string[]): Facts {
  return Object.fromEntries(names.map((name) => [name, facts[name]]));
}

/** The parent or the referenced row that a fact names, if any. */
export function targetOf(fact: string, facts: Facts): string | undefined {
  const target = facts[fact] as string | undefined;
  return (isRow(fact) ? !TABLES.includes(target!) : propertyOf(fact)! in REFERENCES) ? target : undefined;
}

/** Applies a change with its cascades. */
export function applyChange(facts: Facts, change: Facts): Facts {
  const merged = { ...facts, ...change };
  const holds = (fact: string): boolean => {
    const target = targetOf(fact, merged);
    const owner = isRow(fact) ? targetOf(`${fact}.about`, merged) : rowOf(fact);
    return merged[fact] !== undefined && [target, owner].every((row) => row === undefined || holds(row));
  };
  return pick(merged, Object.keys(merged).filter(holds));
}
