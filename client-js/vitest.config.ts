import { defineConfig } from 'vitest/config';

/** `make test-long` runs some tests with thirty times as many cases. */
const TIMEOUT_MS = process.env['SHARELITE_LONG'] ? 1_800_000 : 60_000;

export default defineConfig({
  test: {
    testTimeout: TIMEOUT_MS,
    hookTimeout: 60_000,
    // The lanes of tests/README.md.
    projects: [
      { extends: true, test: { name: 'quick', include: ['test/unit/*.test.ts'] } },
      { extends: true, test: { name: 'slow', include: ['test/**/*.test.ts'], exclude: ['test/unit/*.test.ts'] } },
    ],
  },
});
