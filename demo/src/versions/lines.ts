/** Groups the history into lines: periods of work by one user, and named versions. */
import type { Commit, NamedVersion } from 'sharelite';

/** Consecutive commits of one user within a short time. */
export interface Line {
  /** The newest version of the line. */
  version: number;
  /** The version before the line. */
  before: number;
  at: number;
  by: string;
  byName?: string | undefined;
  rows: number;
  /** For a rollback: the restored version. */
  restored?: number | undefined;
  namedVersion?: NamedVersion | undefined;
}

const PAUSE_MS = 5 * 60_000;

/** `commits`: newest first. Named versions and rollbacks have their own lines. */
export function linesOf(
  commits: readonly (Commit & { rows: Record<string, number> })[],
  namedVersions: readonly NamedVersion[],
): Line[] {
  const lines: Line[] = [];
  for (const { version, at, by, byName, restored, rows } of commits) {
    const namedVersion = namedVersions.find((one) => one.version === version);
    const last = lines.at(-1);
    const before = Math.max(1, version - 1); // there is nothing before the first version
    const count = Object.values(rows).reduce((sum, one) => sum + one, 0);
    if (
      last &&
      !namedVersion &&
      restored === undefined &&
      last.restored === undefined &&
      last.by === by &&
      last.at - at < PAUSE_MS
    ) {
      last.before = before;
      last.rows += count;
    } else lines.push({ version, before, at, by, byName, rows: count, restored, namedVersion });
  }
  return lines;
}
