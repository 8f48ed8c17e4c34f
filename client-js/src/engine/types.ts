/**
 * The interface to SQLite in the page: small, synchronous and the same for all engines.
 *
 * Engines must return int64 without loss, text with U+0000 completely, and blobs as bytes. Triggers stored in the file
 * never run, TEMP triggers do, and recursive triggers are on. Text with an unpaired surrogate is rejected, because
 * engines treat it differently.
 */
import type { Value } from '../api.js';

/**
 * A REAL with an integral value, in a column that could also hold an INTEGER (type ANY). In REAL columns, a plain
 * number is enough.
 */
export class Real {
  constructor(readonly value: number) {}
}

/** A value without any loss: a Value, or a Real, which JavaScript numbers cannot distinguish from an integer. */
export type Cell = Value | Real;

/** Columns by table. undefined: all columns; empty: only the existence of rows matters (`count(*)`). */
export type Reads = Map<string, Set<string> | undefined>;

export interface Db {
  /**
   * Runs several statements without parameters. Clears the statement cache, so use it only for setup and schema
   * changes.
   */
  exec(sql: string): void;
  /** Runs one statement and returns the number of changed rows. */
  run(sql: string, params?: readonly Cell[]): number;
  all(sql: string, params?: readonly Cell[]): Value[][];
  get(sql: string, params?: readonly Cell[]): Value[] | undefined;
  /** The column names of a query. */
  columns(sql: string): string[];
  /** The columns on which the rows of a query depend. */
  reads(sql: string): Reads;
  /**
   * While on, triggers stored in the file are visible, so that they can be altered or exported. Must be off during
   * writes.
   */
  storedTriggers(on: boolean): void;
  /** The current file. Must not be called in an open transaction. */
  export(): Uint8Array;
  close(): void;
}

export interface Engine {
  readonly name: 'sqlite-wasm' | 'sqljs';
  /** Opens a copy of a database file in memory, or an empty database. */
  open(bytes?: Uint8Array): Db;
}

export interface EngineOptions {
  /** URL of the engine's .wasm file, if the bundler does not find it. */
  wasmUrl?: string;
}
