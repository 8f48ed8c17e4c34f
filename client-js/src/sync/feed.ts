/**
 * The incoming changefeed: checks that commits arrive in order without gaps, and assembles large commits from their
 * parts. The feed of a scope leaves out commits, so there each message must begin where the last one ended.
 */
import { WireError } from '../capture/wire.js';
import { readCommits, type CommitBatch, type Part } from './server-messages.js';

/** In characters. The server sends a reset instead of a commit above 8 MiB. */
const MAX_COMMIT_LENGTH = 2 ** 26;

export class IncomingFeed {
  private parts: { version: number; of: number; data: string[]; size: number } | undefined;

  constructor(private cursor: number) {}

  /** Returns the batch. Throws WireError for gaps or repetitions. */
  commits(batch: CommitBatch): CommitBatch {
    if (this.parts !== undefined)
      throw new WireError(`version ${this.parts.version} is incomplete: got ${this.parts.data.length} parts`);
    const { commits, span } = batch;
    if (span !== undefined && span.from !== this.cursor)
      throw new WireError(
        `out of order: expected the commits after version ${this.cursor}, got those after ${span.from}`,
      );
    for (const { v } of commits) {
      if (span === undefined ? v !== this.cursor + 1 : v <= this.cursor)
        throw new WireError(`out of order: expected version ${this.cursor + 1}, got ${v}`);
      this.cursor = v;
    }
    if (span !== undefined && span.to < this.cursor)
      throw new WireError(`out of order: the commits up to version ${span.to} follow version ${this.cursor}`);
    this.cursor = span?.to ?? this.cursor;
    return batch;
  }

  /** Returns the commit, and the message that would have brought it in one piece, when its last part has arrived. */
  part({ version, part, of, data, digest, span }: Part): { batch: CommitBatch; text: string } | undefined {
    const partial = this.parts ?? { version, of, data: [], size: 0 };
    if (
      partial.version !== version ||
      partial.of !== of ||
      part !== partial.data.length + 1 ||
      (span?.from ?? version - 1) !== this.cursor
    )
      throw new WireError(`part ${part} of ${of} of version ${version} does not follow`);
    partial.data.push(data);
    partial.size += data.length;
    if (partial.size > MAX_COMMIT_LENGTH) throw new WireError(`version ${version} is too large to be one commit`);
    this.parts = part === of ? undefined : partial;
    if (this.parts !== undefined) return undefined;
    const head = JSON.stringify({ type: 'commits', ...span, digest }).slice(0, -1);
    const text = `${head},"commits":[${partial.data.join('')}]}`;
    const batch = readCommits(text);
    if (batch.commits[0]?.v !== version)
      throw new WireError(`the parts of version ${version} contain version ${batch.commits[0]?.v}`);
    return { batch: this.commits(batch), text };
  }
}
