/** Restricts the SQL statements of a mutation. */
import { CannotApply } from './core-errors.js';

const ALLOWED = /^(select|with|values|insert|replace|update|delete)\b/i;
/** String literals and quoted names, then comments. */
const TOKEN = /('(?:[^']|'')*'|"(?:[^"]|"")*"|`(?:[^`]|``)*`|\[[^\]]*\])|--[^\n]*|\/\*[\s\S]*?(?:\*\/|$)/g;
/**
 * Internal tables of Sharelite and SQLite: the capture does not see them, and only the core may change them.
 * (`sqlite_version()` is not a table.)
 */
const RESERVED = /(?<![\w$])(?:_sharelite|_capture|_capture_on|sqlite_\w+)(?![\w$]|\s*\()/i;

/** Allows one statement that reads or writes rows of the project. Transactions and schema changes are not allowed. */
export function guardStatement(sql: string): void {
  const names: string[] = [];
  const bare = sql
    .replace(TOKEN, (_, name: string | undefined) => {
      // SQLite accepts a string literal in place of a name.
      if (name !== undefined && RESERVED.exec(name)?.[0].length === name.length - 2) names.push(name);
      return name === undefined ? ' ' : 'x';
    })
    .trim();
  if (/;\s*\S/.test(bare))
    throw new CannotApply('invalid', 'only one statement is allowed; another one follows the semicolon');
  if (names.length > 0 || RESERVED.test(bare))
    throw new CannotApply('forbidden', 'this SQL uses a table that is not in the project');
  if (ALLOWED.test(bare)) return;
  throw new CannotApply(
    'invalid',
    `a mutation reads and writes rows; it cannot ${bare.split(/\s/, 1)[0] || 'do nothing'}`,
  );
}
