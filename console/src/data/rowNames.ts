/** Finds the names of rows. All names that a page asks for at once are read with one request. */
import { useQuery } from '@tanstack/react-query';
import type { Key, Value } from 'sharelite';
import { labelProperties, rowLabel } from 'sharelite/forms';
import { keyText, quoted, type Table } from 'sharelite/tables';
import { runSql, type Statement } from '../app/api';
import { liveKey, useProject } from '../project/context';
import { byColumn, fromTable } from './rows';
import { tableField } from './titles';

const MAX_LENGTH = 100;

/** The row of a table in which `columns` have `values`. */
export interface RowTarget {
  table: Table;
  columns: string[];
  values: Key;
}

/** The columns that can name a row. */
export function nameColumns(table: Table): string[] {
  return labelProperties(tableField(table)).filter((name) => (table.types.get(name) ?? 'BLOB') !== 'BLOB');
}

/** The name of a row. Undefined while it loads, and if the row is gone or has none. `at`: an earlier version. */
export function useRowName(target: RowTarget | undefined, at?: number): string | undefined {
  const { project, schema } = useProject();
  const selected = target ? nameColumns(target.table) : [];
  const source = [schema.hash, target?.table.name, target?.columns, selected];
  const key = ['name', ...source, target && keyText(target.values)];
  const { data } = useQuery({
    queryKey: at ? [project.id, at, ...key] : liveKey(project.id, ...key),
    queryFn: () => readCells(project.id, at, JSON.stringify(source), target!, selected),
    enabled: selected.length > 0,
    staleTime: Infinity,
  });
  return target && rowLabel(tableField(target.table), data);
}

/** Rows that one statement reads. */
interface Lookup extends Omit<RowTarget, 'values'> {
  selected: string[];
  rows: Key[];
}

/** By project and version, the request that is sent when the current task has ended. */
const batches = new Map<string, { lookups: Map<string, Lookup>; response: ReturnType<typeof runSql> }>();

async function readCells(
  project: string,
  at: number | undefined,
  source: string,
  { table, columns, values }: RowTarget,
  selected: string[],
): Promise<Record<string, Value>> {
  const id = `${project} ${at}`;
  if (!batches.has(id)) {
    const lookups = new Map<string, Lookup>();
    const response = new Promise((resolve) => setTimeout(resolve)).then(() => {
      batches.delete(id);
      return runSql(project, [...lookups.values()].map(statementOf), at);
    });
    batches.set(id, { lookups, response });
  }
  const { lookups, response } = batches.get(id)!;
  if (!lookups.has(source)) lookups.set(source, { table, columns, selected, rows: [] });
  const index = lookups.get(source)!.rows.push(values) - 1;
  const result = (await response).results[[...lookups.keys()].indexOf(source)]!;
  const [cells] = byColumn({ ...result, rows: result.rows.filter(([found]) => found === index) });
  return Object.fromEntries(cells ?? []);
}

function statementOf({ table, columns, selected, rows }: Lookup): Statement {
  const cells = selected.map((name) => `substr(t.${quoted(name)}, 1, ${MAX_LENGTH}) AS ${quoted(name)}`);
  const wanted = rows.map((values, index) => `(${index}, ${values.map(() => '?').join()})`);
  const matches = columns.map((name, index) => `t.${quoted(name)} = wanted.column${index + 2}`);
  return {
    sql: `SELECT wanted.column1 AS _index, ${cells.join()} ${fromTable(table)} JOIN (VALUES ${wanted.join()}) AS wanted ON ${matches.join(' AND ')}`,
    params: rows.flat(),
  };
}
