import { defineConfig } from 'vitest/config';

/** `make test-long` runs some tests with thirty times as many cases. */
const TIMEOUT_MS = process.env['SHARELITE_LONG'] ? 1_800_000 : 60_000;

export default defineConfig({
  test: {
    include: ['test/**/*.test.ts'],
    testTimeout: TIMEOUT_MS,
    hookTimeout: 60_000,
  },
});
