/** A model of three users: histories of drafts, undo, rejections, reconnects and a contract upgrade. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { findDivergence, checkUndoRedo, findOverwrite, play, step } from './editors.js';
import { findBrokenLaws } from './history-laws.js';

const HISTORIES = Number(process.env['FUZZ_HISTORIES'] ?? 40);
// Fixed seeds in normal runs; the long run tries new ones.
const SEED = process.env['FUZZ_SEED'] ?? (process.env['SHARELITE_LONG'] ? Date.now() : 1);

it(
  `stores converge and undo keeps its rules in ${HISTORIES} histories of up to 120 steps (S1, U2, U3)`,
  async () => {
    const totals: Record<string, number> = {};
    await fc.assert(
      fc.asyncProperty(fc.array(step, { minLength: 20, maxLength: 120, size: 'max' }), async (steps) => {
        const scenario = await play(steps);
        try {
          expect(await findDivergence(scenario)).toBe(undefined);
          expect(findOverwrite(scenario, scenario.server.history)).toBe(undefined);
          expect(await checkUndoRedo(scenario)).toBe(undefined);
          expect(await findDivergence(scenario)).toBe(undefined);
          expect(findOverwrite(scenario, scenario.server.history)).toBe(undefined);
          expect(findBrokenLaws(scenario.editors, scenario.server.history)).toEqual([]);
        } finally {
          scenario.close();
        }
        for (const [what, times] of Object.entries(scenario.stats)) totals[what] = (totals[what] ?? 0) + times;
      }),
      { numRuns: HISTORIES, seed: Number(SEED) },
    );
    console.info(JSON.stringify(totals));
    // The run must have exercised the faults.
    expect(Math.min(...Object.values(totals))).toBeGreaterThan(0);
  },
  60_000 + HISTORIES * 2000,
);
