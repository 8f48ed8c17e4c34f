/** The default source of rows: the project's whole database file. */
import type { OpenOptions } from '../api.js';
import { defined } from '../defined.js';
import { sqliteWasm } from '../engine/sqlite-wasm.js';
import type { Engine } from '../engine/types.js';
import type { Http, ProjectFile } from '../sync/http.js';
import { ENGINE_WITHIN, within } from '../sync/timeouts.js';
import type { Timers } from '../sync/timers.js';
import { LoadedProject } from './loaded.js';
import type { OpenedProject, RowSource } from './row-source.js';

type EngineOptions = Pick<OpenOptions, 'engine' | 'wasmUrl'>;

export class WholeFile implements RowSource {
  constructor(
    private readonly http: Http,
    readonly engine: () => Promise<Engine>,
  ) {}

  async load(project: string, downloaded?: ProjectFile): Promise<OpenedProject> {
    return this.open(await this.download(project, downloaded));
  }

  /** `downloaded` saves the request if it is a file of this project. */
  async download(project: string, downloaded?: ProjectFile): Promise<ProjectFile> {
    return downloaded?.project === project ? downloaded : this.http.file(project);
  }

  async open({ project, bytes, identity }: ProjectFile): Promise<OpenedProject> {
    return { loaded: LoadedProject.load(await this.engine(), bytes, project), identity };
  }
}

/** Starts to load SQLite, so that the rows can be fetched meanwhile. The returned function waits for it. */
export function startEngine(options: EngineOptions, timers: Timers): () => Promise<Engine> {
  const starting = loadEngine(options);
  // Prevents an unhandled rejection while the rows are being fetched. The error surfaces when `starting` is awaited.
  starting.catch(() => undefined);
  return () => within(ENGINE_WITHIN, timers, 'the URL of the database engine', starting);
}

async function loadEngine({ engine, wasmUrl }: EngineOptions): Promise<Engine> {
  const options = defined({ wasmUrl });
  if (engine === 'sqljs') return (await import('../engine/sqljs.js')).sqljs(options);
  return sqliteWasm(options);
}
