import { defineConfig } from 'vitest/config';

/** `make test-long` runs some tests with thirty times as many cases. */
const TIMEOUT_MS = process.env['SHARELITE_LONG'] ? 1_800_000 : 60_000;
/** These took more than a quarter of the time of all unit tests, so `make test` leaves them to the slow lane. */
const SLOW_UNIT_TESTS = ['move', 'device', 'viewer'].map((name) => `test/unit/${name}.test.ts`);
/** These depend on how an engine stores values and reports errors, so the slow lane repeats them on both engines. */
const ENGINE_TESTS = 'test/unit/{capture,contract,core,core-draft,digest,engine,faults,store,wire,writes}.test.ts';

export default defineConfig({
  test: {
    testTimeout: TIMEOUT_MS,
    hookTimeout: 60_000,
    // The lanes of tests/README.md.
    projects: [
      {
        extends: true,
        test: {
          name: 'quick',
          include: ['test/unit/*.test.ts'],
          exclude: SLOW_UNIT_TESTS,
          env: { ONE_ENGINE: '1' },
          // The files share a process, which halves the time. So a test must restore the globals that it replaces.
          isolate: false,
        },
      },
      {
        extends: true,
        test: { name: 'slow', include: ['test/!(unit)/**/*.test.ts', ...SLOW_UNIT_TESTS, ENGINE_TESTS] },
      },
      { extends: true, test: { name: 'all', include: ['test/**/*.test.ts'] } },
    ],
  },
});
