import { defineConfig } from 'vitest/config';

/** `make test-long` runs some tests with thirty times as many cases. */
const TIMEOUT_MS = process.env['SHARELITE_LONG'] ? 1_800_000 : 60_000;

export default defineConfig({
  test: {
    testTimeout: TIMEOUT_MS,
    hookTimeout: 60_000,
    // The lanes of tests/README.md.
    projects: [
      { extends: true, test: { name: 'quick', include: ['test/unit/*.test.ts'], env: { ONE_ENGINE: '1' } } },
      { extends: true, test: { name: 'all', include: ['test/**/*.test.ts'] } },
    ],
  },
});
