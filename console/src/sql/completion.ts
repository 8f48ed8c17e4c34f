/** SQLite for CodeMirror, with completion of the tables and columns of a project. */
import type { Completion, CompletionContext, CompletionResult } from '@codemirror/autocomplete';
import { sql, SQLDialect, SQLite } from '@codemirror/lang-sql';
import { syntaxTree } from '@codemirror/language';
import type { Extension } from '@codemirror/state';
import { quoted } from 'sharelite/tables';
import { columnTitle, tableTitle } from '../data/titles';
import type { Schema } from '../project/context';

const dialect = SQLDialect.define({
  ...SQLite.spec,
  // The library lists the commands of the sqlite3 shell here.
  builtin:
    'abs avg coalesce format group_concat hex ifnull iif instr json_array json_each json_extract json_group_array ' +
    'json_object length lower max min nullif round strftime substr sum total trim typeof unixepoch upper',
  identifierQuotes: '"`',
  caseInsensitiveIdentifiers: true,
});
const KEYWORDS = new Set(dialect.spec.keywords!.split(' '));

function nameOption(label: string, type: string, title: string): Completion {
  const isPlain = /^[a-z_]\w*$/i.test(label) && !KEYWORDS.has(label.toLowerCase());
  const detail = title.toLowerCase() === label.toLowerCase() ? undefined : title;
  return { label, type, detail, apply: isPlain ? label : quoted(label), boost: 1 };
}

export function sqlSupport(schema: Schema): Extension {
  const tables = [...schema.tables.values()].flatMap((table) => {
    const children = table.columns.map((column) => nameOption(column, 'property', columnTitle(table, column)));
    return [table.name, `${table.name}_full`].map((name) => ({
      self: nameOption(name, 'type', tableTitle(table)),
      children,
    }));
  });

  /** The library completes columns only after a table and a dot, and takes the dot in `icon.size` for such a one. */
  const completeColumn = (context: CompletionContext): CompletionResult | null => {
    const { state, pos, explicit } = context;
    const typed = context.matchBefore(/"?[\p{L}\p{N}_.]*/u)!;
    let node = syntaxTree(state).resolveInner(pos, -1);
    if (/String|Comment|Number/.test(node.name) || (typed.text === '' && !explicit)) return null;
    const isQuoted = typed.text.startsWith('"');
    // After a closing quote, or in a quoted name that follows a table.
    if (isQuoted && (node.from !== typed.from || state.sliceDoc(typed.from - 1, typed.from) === '.')) return null;
    while (node.parent && node.name !== 'Statement') node = node.parent;
    const words = new Set<string>(state.sliceDoc(node.from, node.to).match(/(?<=")[^"\s]+(?=")|[\p{L}\p{N}_]+/gu));
    const named = tables.filter(({ self }) => words.has(self.label));
    const columns = (named.length > 0 ? named : tables).flatMap(({ children }) => children);
    const options = [...new Map(columns.map((option) => [option.label, option])).values()];
    if (!isQuoted) return { from: typed.from, options };
    return {
      from: typed.from,
      to: state.sliceDoc(pos, pos + 1) === '"' ? pos + 1 : pos,
      options: options.map((option) => ({ ...option, label: quoted(option.label), apply: undefined })),
    };
  };

  return [
    sql({
      dialect,
      upperCaseKeywords: true,
      schema: Object.fromEntries(tables.map((table) => [table.self.label.replaceAll('.', '\\.'), table])),
    }),
    dialect.language.data.of({ autocomplete: completeColumn }),
  ];
}
