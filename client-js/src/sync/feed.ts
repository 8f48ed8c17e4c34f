/**
 * The incoming changefeed: checks that commits arrive in order without gaps, and assembles large commits from their
 * parts.
 */
import { WireError } from '../capture/wire.js';
import type { ServerCommit } from '../core/core-types.js';
import { readCommits, type Part } from './server-messages.js';

/** In characters. The server sends a reset instead of a commit above 8 MiB. */
const MAX_COMMIT_LENGTH = 2 ** 26;

export class IncomingFeed {
  private parts: { version: number; of: number; data: string[]; size: number } | undefined;

  constructor(private cursor: number) {}

  /** Returns the commits in order. Throws WireError for gaps or repetitions. */
  commits(commits: ServerCommit[]): ServerCommit[] {
    if (this.parts !== undefined)
      throw new WireError(`version ${this.parts.version} is incomplete: got ${this.parts.data.length} parts`);
    for (const commit of commits) this.advance(commit.v);
    return commits;
  }

  /** Returns the commit, and the message that would have brought it in one piece, when its last part has arrived. */
  part({ version, part, of, data, digest }: Part): { commits: ServerCommit[]; text: string } | undefined {
    const partial = this.parts ?? { version, of, data: [], size: 0 };
    if (
      partial.version !== version ||
      partial.of !== of ||
      part !== partial.data.length + 1 ||
      version !== this.cursor + 1
    )
      throw new WireError(`part ${part} of ${of} of version ${version} does not follow`);
    partial.data.push(data);
    partial.size += data.length;
    if (partial.size > MAX_COMMIT_LENGTH) throw new WireError(`version ${version} is too large to be one commit`);
    this.parts = part === of ? undefined : partial;
    if (this.parts !== undefined) return undefined;
    const text = `{"type":"commits","digest":${JSON.stringify(digest)},"commits":[${partial.data.join('')}]}`;
    const { commits } = readCommits(text);
    if (commits[0]?.v !== version)
      throw new WireError(`the parts of version ${version} contain version ${commits[0]?.v}`);
    return { commits: this.commits(commits), text };
  }

  private advance(version: number): void {
    if (version !== this.cursor + 1)
      throw new WireError(`out of order: expected version ${this.cursor + 1}, got ${version}`);
    this.cursor = version;
  }
}
