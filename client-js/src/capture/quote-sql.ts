/** Quotes SQL identifiers. */

/** Quotes an identifier: a table, column or trigger name. */
export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** The condition that each of these columns equals a bound value. */
export function allEqual(columns: readonly string[]): string {
  return columns.map((column) => `${quoted(column)}=?`).join(' AND ') || 'TRUE';
}
