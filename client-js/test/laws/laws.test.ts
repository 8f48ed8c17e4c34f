/**
 * Checks the laws of editing for each action, ending, disturbance and timing, with the real client and server. A new
 * feature adds an entry to `actions.ts` or `disturbances.ts`.
 *
 * A fixed sample runs by default, and everything with SHARELITE_LONG=1. LAWS='^drag / undo' runs the combinations whose
 * names match a regular expression. LAWS_ONE_IN=10 runs a tenth of them.
 */
import 'fake-indexeddb/auto';
import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { ServerProcess } from '../fuzz/server-process.js';
import { ACTIONS, ENDINGS } from './actions.js';
import { DISTURBANCES } from './disturbances.js';
import { findViolations } from './laws.js';
import { TIMINGS } from './timings.js';
import { Trial, type Combination } from './trial.js';

// All stores share one instance of SQLite, because starting it takes longer than the rest of a trial.
vi.mock(import('@sqlite.org/sqlite-wasm'), async (importOriginal) => {
  const { default: start } = await importOriginal();
  let started: ReturnType<typeof start> | undefined;
  return { default: () => (started ??= start()) };
});

const { LAWS, LAWS_ONE_IN, SHARELITE_LONG } = process.env;
const ONE_IN = Number(LAWS_ONE_IN ?? (LAWS || SHARELITE_LONG ? 1 : 250));

/** Always in the sample, because each shows a fault that the design once had. */
const REGRESSIONS = [
  // An undo sent the page's guess of the inverse.
  'delete with cascades / undo / Bob adds children / unsent',
  'delete with cascades / undo / Bob edits the same properties / unsent, page closed',
  'delete with cascades / undo / the contract drops properties / unsent',
  'set a property / undo / Bob makes the same edit / unsent',
  'insert a row / undo / Bob adds children / confirmed',
  // A mutation did not say what was meant.
  'move to another list / plain / Bob edits the same properties / unsent',
  'move to another list / plain / Ann is promoted / unsent',
  'drag / plain / Bob deletes the wall / overtaken',
  'delete a row / plain / rows leave the selection / unsent',
  'delete with cascades / plain / Bob removes references / unsent',
  'delete in a draft / plain / Bob removes references / overtaken, page closed',
  'delete a child / plain / Bob moves the child / unsent',
  'delete with SQL / plain / Bob removes references / unsent',
  'delete a child in a draft / plain / Bob moves the child / overtaken',
  // Work ended neither saved nor listed, or both.
  'type plain text / plain / Ann gets another role / unsent',
  'type plain text / plain / rows leave the selection / unanswered',
  'type in a draft / plain / Ann selects other rows / overtaken',
  // A write read another user's preview.
  'save a dialog / plain / Bob previews the same edit / unsent',
];

const combinations = new Map<string, Combination>();
for (const [actionName, action] of Object.entries(ACTIONS))
  for (const ending of Object.keys(ENDINGS) as Combination['ending'][])
    for (const [disturbanceName, disturbance] of Object.entries(DISTURBANCES))
      for (const [timingName, timing] of Object.entries(TIMINGS)) {
        const name = [actionName, ending, disturbanceName, timingName].join(' / ');
        combinations.set(name, { action, ending, disturbance, timing });
      }

/** Depends only on the name, so that a new action leaves the rest of the sample as it is. */
const isSampled = (name: string): boolean => createHash('sha256').update(name).digest().readUInt32BE() % ONE_IN === 0;
const names = new Set([...REGRESSIONS, ...[...combinations.keys()].filter(isSampled)]);

const server = new ServerProcess().withLogin().withLimit('catalog_changes', 1000);
beforeAll(() => server.start());
afterAll(() => server.stop());

describe.concurrent('an edit arrives as it was meant, or its author is told (S1, E10, U3, U4, Z1)', () => {
  for (const name of [...names].filter((one) => one.match(LAWS ?? '')))
    it(name, async () => {
      const evidence = await Trial.play(server, combinations.get(name)!);
      const { listed, thrown, undoReports } = evidence;
      const told = [...listed.map(({ reason, changes }) => [reason.message, changes]), ...thrown, ...undoReports];
      const violations = findViolations(evidence);
      if (violations.length > 0) expect.fail(`${violations.join('\n')}\nThe author was told: ${JSON.stringify(told)}`);
    });
});
