/** Does the work in advance that would make a user's first edit slow (SPEC S417). */
import type { Key } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import type { Check, Edited } from '../core/core-types.js';
import { attempt, invalid } from '../errors.js';
import { changedPaths } from '../paths/build-paths.js';
import type { Loaded } from './loaded.js';
import type { WritePath } from './writing.js';

/**
 * Installs the capture triggers, then changes one text or number in a dry run. Browsers compile each function of the
 * client and of SQLite at its first call.
 */
export function warmUp(loaded: Loaded, writing: WritePath): void {
  const { core, db, contract } = loaded;
  core.prepareCapture();
  for (const table of core.tables.values()) {
    const column = table.columns.find((name) => !table.key.includes(name));
    const [value, ...key] = (column && db.get(`SELECT ${[column, ...table.key].map(quoted).join()} FROM main.${quoted(table.name)} LIMIT 1`)) || [];
    if (typeof value !== 'string' && typeof value !== 'number') continue;
    const [path] = changedPaths(contract, [['u', table.name, key as Key, { [column!]: value }, {}]]);
    const other = typeof value === 'string' ? `${value}1` : value + 1;
    const dryRun = (check: Check): Edited => core.edit((writer) => writing.body(writer).run((t) => t.set(path!, other)), (edited) => {
      check(edited);
      throw invalid('a dry run is always rolled back');
    });
    return void attempt(() => writing.write('local', {}, dryRun), true);
  }
}
