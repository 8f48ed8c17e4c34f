/**
 * The default engine: SQLite's official WebAssembly build. It calls the C functions directly, because the JavaScript
 * wrapper's checks cost more than the statements that an editor runs sixty times per second.
 */
import type { Value } from '../api.js';
import { SqlError, toBindable } from './sql-error.js';
import { applySettings, withoutWal } from './database-settings.js';
import { StatementCache } from './statement-cache.js';
import type { Cell, Db, Engine, EngineOptions, Reads } from './types.js';
import { Real } from './types.js';

type Pointer = number;

/** The C functions used here. int64 values are bigints, all others numbers. */
interface CApi {
  sqlite3_prepare_v3(db: Pointer, sql: Pointer, bytes: number, flags: number, out: Pointer, tail: Pointer): number;
  sqlite3_step(statement: Pointer): number;
  sqlite3_reset(statement: Pointer): number;
  sqlite3_clear_bindings(statement: Pointer): number;
  sqlite3_finalize(statement: Pointer): number;
  sqlite3_changes(db: Pointer): number;
  sqlite3_errmsg(db: Pointer): Pointer;
  sqlite3_bind_null(statement: Pointer, index: number): number;
  sqlite3_bind_int(statement: Pointer, index: number, value: number): number;
  sqlite3_bind_int64(statement: Pointer, index: number, value: bigint): number;
  sqlite3_bind_double(statement: Pointer, index: number, value: number): number;
  sqlite3_bind_text(statement: Pointer, index: number, text: Pointer, bytes: number, destructor: number): number;
  sqlite3_bind_blob(statement: Pointer, index: number, blob: Pointer, bytes: number, destructor: number): number;
  sqlite3_bind_parameter_count(statement: Pointer): number;
  sqlite3_column_count(statement: Pointer): number;
  sqlite3_column_name(statement: Pointer, index: number): Pointer;
  sqlite3_column_type(statement: Pointer, index: number): number;
  sqlite3_column_double(statement: Pointer, index: number): number;
  sqlite3_column_int64(statement: Pointer, index: number): bigint;
  sqlite3_column_text(statement: Pointer, index: number): Pointer;
  sqlite3_column_blob(statement: Pointer, index: number): Pointer;
  sqlite3_column_bytes(statement: Pointer, index: number): number;
  sqlite3_set_authorizer(db: Pointer, callback: Pointer, context: Pointer): number;
}

export type Sqlite3 = Awaited<ReturnType<typeof import('@sqlite.org/sqlite-wasm').default>>;

const OK = 0;
const ROW = 100;
const DONE = 101;
const INTEGER = 1;
const FLOAT = 2;
const TEXT = 3;
const BLOB = 4;
const ACTION_READ = 20;
const PERSISTENT = 1;
const PROGRESS_INTERVAL = 20_000;
/** SQLite copies bound values, because the scratch memory is reused immediately. */
const TRANSIENT = -1;

export async function sqliteWasm(options: EngineOptions = {}): Promise<Engine> {
  const sqlite3 = await loadSqlite3(options);
  return {
    name: 'sqlite-wasm',
    open: (bytes) => applySettings(new WasmDb(sqlite3, new sqlite3.oo1.DB(':memory:'), bytes)),
  };
}

/**
 * Disables SQLite's own browser file systems. They access the page's storage during setup, which throws if the browser
 * blocks it (blocked cookies, sandboxed frames).
 */
const WITHOUT_STORAGE = {
  disable: { vfs: { kvvfs: true, opfs: true, 'opfs-vfs': true, 'opfs-wl': true, 'opfs-sahpool': true } },
};

export async function loadSqlite3({ wasmUrl }: EngineOptions): Promise<Sqlite3> {
  const { default: init } = await import('@sqlite.org/sqlite-wasm');
  // The only way to configure this build. It reads this variable and deletes it.
  (globalThis as { sqlite3ApiConfig?: object }).sqlite3ApiConfig = WITHOUT_STORAGE;
  const load = init as (module?: { locateFile(file: string): string }) => Promise<Sqlite3>;
  return load(wasmUrl === undefined ? undefined : { locateFile: () => wasmUrl });
}

/**
 * Opens a read-only file in a custom VFS. While a statement runs, `stop` is called regularly; if it returns true, the
 * statement is interrupted.
 */
export function openFile(sqlite3: Sqlite3, filename: string, vfs: string, stop: () => boolean): Db {
  const file = new sqlite3.oo1.DB({ filename, flags: 'r', vfs });
  sqlite3.capi.sqlite3_progress_handler(Number(file.pointer), PROGRESS_INTERVAL, () => Number(stop()), 0);
  return applySettings(new WasmDb(sqlite3, file));
}

class WasmDb implements Db {
  private readonly db: Pointer;
  private readonly memory: Memory;
  private readonly c: CApi;
  private readonly statements: StatementCache<Pointer>;
  private seen: Reads | undefined;

  constructor(
    private readonly sqlite3: Sqlite3,
    private readonly oo1: InstanceType<Sqlite3['oo1']['DB']>,
    bytes?: Uint8Array,
  ) {
    this.c = sqlite3.wasm.exports as unknown as CApi;
    this.memory = new Memory(sqlite3);
    this.db = Number(this.oo1.pointer);
    this.statements = new StatementCache(
      (sql) => this.prepare(sql, PERSISTENT),
      (statement) => this.c.sqlite3_finalize(statement),
    );
    if (bytes !== undefined) this.load(withoutWal(bytes));
    this.installAuthorizer();
  }

  exec(sql: string): void {
    this.statements.clear();
    try {
      this.oo1.exec(sql);
    } catch (error) {
      throw new SqlError(this.message() || String(error), sql);
    }
  }

  run(sql: string, params: readonly Cell[] = []): number {
    this.each(sql, params, () => undefined);
    return this.c.sqlite3_changes(this.db);
  }

  all(sql: string, params: readonly Cell[] = []): Value[][] {
    const rows: Value[][] = [];
    this.each(sql, params, (statement, width) => void rows.push(this.row(statement, width)));
    return rows;
  }

  get(sql: string, params: readonly Cell[] = []): Value[] | undefined {
    let first: Value[] | undefined;
    this.each(sql, params, (statement, width) => {
      first ??= this.row(statement, width);
    });
    return first;
  }

  columns(sql: string): string[] {
    const statement = this.prepare(sql, 0);
    try {
      const width = this.c.sqlite3_column_count(statement);
      return Array.from({ length: width }, (_, i) => this.memory.cString(this.c.sqlite3_column_name(statement, i)));
    } finally {
      this.c.sqlite3_finalize(statement);
    }
  }

  reads(sql: string): Reads {
    const reads: Reads = new Map();
    this.seen = reads;
    try {
      this.c.sqlite3_finalize(this.prepare(sql, 0));
      return reads;
    } finally {
      this.seen = undefined;
    }
  }

  /** Does nothing: this connection never runs stored triggers, see `load`. */
  storedTriggers(): void {}

  export(): Uint8Array {
    return this.sqlite3.capi.sqlite3_js_db_export(this.oo1);
  }

  close(): void {
    this.statements.clear();
    this.memory.free();
    this.oo1.close();
  }

  private load(bytes: Uint8Array): void {
    const { capi, wasm } = this.sqlite3;
    // The allocator rejects Node's Buffer, but accepts a plain view of it.
    const view = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const pointer = wasm.allocFromTypedArray(view);
    const flags = capi.SQLITE_DESERIALIZE_FREEONCLOSE | capi.SQLITE_DESERIALIZE_RESIZEABLE;
    const size = view.byteLength;
    const code = capi.sqlite3_deserialize(this.oo1, 'main', pointer, size, size, flags);
    if (code !== OK) throw new SqlError(this.message(), 'deserialize');
  }

  private installAuthorizer(): void {
    const { capi, wasm } = this.sqlite3;
    capi.sqlite3_db_config(this.oo1, capi.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, 0);
    const callback = (_: Pointer, action: number, table: Pointer, column: Pointer): number => {
      if (action === ACTION_READ && this.seen !== undefined) {
        const name = this.memory.cString(table);
        const read = this.memory.cString(column);
        const columns = this.seen.get(name) ?? new Set();
        this.seen.set(name, columns);
        // Empty for `count(*)`.
        if (read !== '') columns.add(read);
      }
      return OK;
    };
    const pointer = wasm.installFunction('i(pipppp)', callback);
    this.c.sqlite3_set_authorizer(this.db, Number(pointer), 0);
    this.oo1.onclose = { after: () => void wasm.uninstallFunction(pointer) };
  }

  private each(sql: string, params: readonly Cell[], visit: (statement: Pointer, width: number) => void): void {
    const statement = this.statements.get(sql);
    try {
      this.bind(statement, params, sql);
      const width = this.c.sqlite3_column_count(statement);
      let code = this.c.sqlite3_step(statement);
      for (; code === ROW; code = this.c.sqlite3_step(statement)) visit(statement, width);
      if (code !== DONE) throw new SqlError(this.message(), sql);
    } finally {
      this.c.sqlite3_reset(statement);
    }
  }

  private prepare(sql: string, flags: number): Pointer {
    const bytes = this.memory.write(sql);
    const out = this.memory.out;
    const code = this.c.sqlite3_prepare_v3(this.db, this.memory.scratch, bytes, flags, out, 0);
    if (code !== OK) throw new SqlError(this.message(), sql);
    const statement = this.memory.pointerAt(out);
    if (statement === 0) throw new SqlError('the SQL contains no statement', sql);
    return statement;
  }

  private bind(statement: Pointer, params: readonly Cell[], sql: string): void {
    const expected = this.c.sqlite3_bind_parameter_count(statement);
    if (expected !== params.length)
      throw new SqlError(`${expected} parameters are required, got ${params.length}`, sql);
    params.forEach((cell, index) => {
      const code = this.bindOne(statement, index + 1, toBindable(cell));
      if (code !== OK) throw new SqlError(this.message(), sql);
    });
  }

  private bindOne(statement: Pointer, index: number, cell: Cell): number {
    if (cell === null) return this.c.sqlite3_bind_null(statement, index);
    if (typeof cell === 'number') return this.bindNumber(statement, index, cell);
    if (typeof cell === 'bigint') return this.c.sqlite3_bind_int64(statement, index, cell);
    if (cell instanceof Real) return this.c.sqlite3_bind_double(statement, index, cell.value);
    const bytes = this.memory.write(cell);
    const bind = typeof cell === 'string' ? this.c.sqlite3_bind_text : this.c.sqlite3_bind_blob;
    return bind(statement, index, this.memory.scratch, bytes, TRANSIENT);
  }

  private bindNumber(statement: Pointer, index: number, value: number): number {
    if (value === (value | 0)) return this.c.sqlite3_bind_int(statement, index, value);
    if (Number.isSafeInteger(value)) return this.c.sqlite3_bind_int64(statement, index, BigInt(value));
    return this.c.sqlite3_bind_double(statement, index, value);
  }

  private row(statement: Pointer, width: number): Value[] {
    const cells: Value[] = new Array<Value>(width);
    for (let i = 0; i < width; i++) cells[i] = this.cell(statement, i);
    return cells;
  }

  private cell(statement: Pointer, i: number): Value {
    switch (this.c.sqlite3_column_type(statement, i)) {
      case INTEGER:
        return this.integer(statement, i);
      case FLOAT:
        return this.c.sqlite3_column_double(statement, i);
      case TEXT: {
        const start = this.c.sqlite3_column_text(statement, i);
        return this.memory.text(start, this.c.sqlite3_column_bytes(statement, i));
      }
      case BLOB: {
        const start = this.c.sqlite3_column_blob(statement, i);
        return this.memory.copy(start, this.c.sqlite3_column_bytes(statement, i));
      }
      default:
        return null;
    }
  }

  /** Reads integers as doubles if they are exact, because creating a bigint is slow. */
  private integer(statement: Pointer, i: number): number | bigint {
    const value = this.c.sqlite3_column_double(statement, i);
    return Number.isSafeInteger(value) ? value : this.c.sqlite3_column_int64(statement, i);
  }

  private message(): string {
    return this.memory.cString(this.c.sqlite3_errmsg(this.db));
  }
}

/** Up to this length, copying ASCII in a loop is faster than a call of TextEncoder or TextDecoder. */
const SHORT = 12;

/** Access to the engine's memory: a scratch area for input, and decoders for output. */
class Memory {
  private size = 4096;
  private area: Pointer;
  readonly out: Pointer;
  private readonly encoder = new TextEncoder();
  /** Without ignoreBOM, the decoder would drop a leading U+FEFF. */
  private readonly decoder = new TextDecoder('utf-8', { ignoreBOM: true });

  constructor(private readonly sqlite3: Sqlite3) {
    this.area = Number(sqlite3.wasm.alloc(this.size));
    this.out = Number(sqlite3.wasm.alloc(8));
  }

  get scratch(): Pointer {
    return this.area;
  }

  /** Writes text (as UTF-8) or bytes into the scratch area and returns the number of bytes. */
  write(content: string | Uint8Array): number {
    this.reserve(typeof content === 'string' ? content.length * 3 : content.length);
    const { heap, area } = this;
    if (typeof content !== 'string') heap.set(content, area);
    else if (content.length > SHORT || /[^ -~]/.test(content))
      return this.encoder.encodeInto(content, heap.subarray(area)).written;
    else for (let at = 0; at < content.length; at++) heap[area + at] = content.charCodeAt(at);
    return content.length;
  }

  text(start: Pointer, bytes: number): string {
    const { heap } = this;
    let text = '';
    if (bytes <= SHORT)
      for (let at = start; at < start + bytes && heap[at]! < 0x80; at++) text += String.fromCharCode(heap[at]!);
    return text.length === bytes ? text : this.decoder.decode(heap.subarray(start, start + bytes));
  }

  copy(start: Pointer, bytes: number): Uint8Array {
    return this.heap.slice(start, start + bytes);
  }

  cString(start: Pointer): string {
    if (start === 0) return '';
    return this.text(start, this.heap.indexOf(0, start) - start);
  }

  pointerAt(address: Pointer): Pointer {
    return Number(this.sqlite3.wasm.peekPtr(address));
  }

  free(): void {
    this.sqlite3.wasm.dealloc(this.area);
    this.sqlite3.wasm.dealloc(this.out);
  }

  private get heap(): Uint8Array {
    return this.sqlite3.wasm.heap8u() as Uint8Array;
  }

  private reserve(bytes: number): void {
    if (bytes <= this.size) return;
    this.size = bytes * 2;
    this.sqlite3.wasm.dealloc(this.area);
    this.area = Number(this.sqlite3.wasm.alloc(this.size));
  }
}
