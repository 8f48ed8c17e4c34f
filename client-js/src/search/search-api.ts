/** The public API of full-text and spatial search. */
import type { OpenOptions, Value } from '../api.js';

/** Which project; the same options as for `openStore`. */
export type SearchTarget = Pick<OpenOptions, 'url' | 'project' | 'token' | 'engine' | 'wasmUrl'>;

/** Filters and limits of a search. */
export interface SearchOptions {
  /** Search only this table. Default: all searchable tables. */
  table?: string;
  /** Bounding box that rows must intersect: minx, miny, maxx, maxy; or minx, miny, minz, maxx, maxy, maxz. */
  within?: readonly number[];
  /** Maximum number of rows, up to 10,000. Default 100. */
  limit?: number;
  /**
   * Search at least this version. Pass `store.status.version` to include everything that the store shows as confirmed.
   */
  version?: number;
}

/** A matching row. */
export interface Hit {
  /** Path of the row: `store.get(hit.path)`. */
  path: string;
  table: string;
  key: Value[];
  /** Relevance; higher is better. Only for text searches, like `snippet`. */
  score?: number;
  /** The text around the matches, as plain-text pieces. Every second piece (index 1, 3, ...) is a match. */
  snippet?: string[];
}

/** The matches at a version, best first. `more`: there are more than the limit. */
export interface Hits {
  version: number;
  rows: Hit[];
  more: boolean;
}

/**
 * Finds the rows that have, for each word of the text, a word that begins with it (`createSearch`). With an empty text,
 * only the bounding box counts. Each search is one HTTP request to the server, so drafts and unconfirmed edits are not
 * found. Rejects with StoreError if the request fails or the contract declares nothing searchable.
 */
export type Search = (text: string, options?: SearchOptions) => Promise<Hits>;
