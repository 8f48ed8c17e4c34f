/** The default source of rows: the database file with the user's whole scope. */
import type { OpenOptions, RowSelection } from '../api.js';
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

  async load(project: string, only?: RowSelection, downloaded?: ProjectFile): Promise<OpenedProject> {
    return this.open(await this.download(project, only, downloaded));
  }

  /** `downloaded` saves the request if it is a file of this project, and there is no selection. */
  async download(project: string, only?: RowSelection, downloaded?: ProjectFile): Promise<ProjectFile> {
    return downloaded?.project === project && only === undefined ? downloaded : this.http.file(project, only);
  }

  async open({ project, bytes, identity, scope }: ProjectFile): Promise<OpenedProject> {
    return { loaded: LoadedProject.load(await this.engine(), bytes, project, scope), identity };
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
