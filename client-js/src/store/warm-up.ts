/** Does the work in advance that would make a user's first edit slow (SPEC S417). */
import type { Key } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import type { Check, EditResult } from '../core/core-types.js';
import { attempt, invalid } from '../errors.js';
import { changedPaths } from '../paths/build-paths.js';
import { Subscriptions } from '../reactive/subscriptions.js';
import { Outbox } from '../sync/outbox.js';
import { hitsOf } from './change-origin.js';
import type { LoadedProject } from './loaded.js';
import type { WritePath } from './writing.js';

/**
 * Installs the capture triggers, then changes one text and one number in dry runs. Browsers compile each function of the
 * client and of SQLite at its first call.
 */
export function warmUp(loaded: LoadedProject, writing: WritePath): void {
  const { core, db, contract } = loaded;
  core.prepareCapture();
  db.get('SELECT ?', [0.5]); // compiles the code for fractions, in case the row has only integers
  const untried = new Set(['string', 'number']);
  for (const { name, columns, key } of core.tables.values()) {
    const values = db.get(`SELECT ${[...key, ...columns].map(quoted).join()} FROM main.${quoted(name)} LIMIT 1`) ?? [];
    const rowKey = values.splice(0, key.length) as Key;
    values.forEach((value, at) => {
      if (key.includes(columns[at]!) || !untried.delete(typeof value)) return;
      const [path] = changedPaths(contract, [['u', name, rowKey, { [columns[at]!]: value }, {}]]);
      // Adding 1 changes both a number and a text.
      attempt(() => dryRun(loaded, writing, path!, (value as number) + 1), true);
    });
  }
}

/** Uses subscriptions and an outbox of its own, so that the store notices nothing. Always throws. */
function dryRun(loaded: LoadedProject, writing: WritePath, path: string, value: string | number): void {
  const subscriptions = new Subscriptions(
    () => loaded,
    () => undefined,
  );
  const outbox = new Outbox('', '');
  subscriptions.path(path, () => undefined);
  writing.write(
    'local',
    {},
    (check: Check): EditResult =>
      loaded.core.edit(
        (writer) => writing.body(writer).run((t) => t.set(path, value)),
        (edited) => {
          check(edited);
          outbox.add('');
          outbox.markSent(outbox.next(1)!.id);
          subscriptions.notify(hitsOf(edited.touched), () => ({ origin: 'local' }));
          throw invalid('rolled back');
        },
      ),
  );
}
