/** Publishes a fake server's project: the newest snapshot, changed pages, and a file host for every version. */
import { loadSqlite3 } from '../../src/engine/sqlite-wasm.js';
import { StoreError } from '../../src/errors.js';
import type { Viewer, ViewerOptions } from '../../src/viewer/viewer-api.js';
import type { Port } from '../../src/viewer/worker-calls.js';
import { openViewerOn } from '../../src/viewer/open-viewer.js';
import type { RangeResponse } from '../../src/viewer/verify-responses.js';
import type { Fetch } from '../../src/sync/platform.js';
import { ViewerWorker } from '../../src/worker/viewer-worker.js';
import { FileHost } from './host.js';
import { PROJECT, type FakeServer } from './server.js';

export class Publisher {
  readonly snapshots: FileHost[] = [];
  readonly retired = new Set<FileHost>();
  /** The suffix that URLs must have. */
  signature = '';
  /** Whether the server lists the changed pages. */
  listsPages = true;
  reachable = true;
  /** The role for which the files are announced. */
  role: string | undefined;
  /** Tokens of calls that were cancelled. */
  private readonly cancelled = new Set<string>();
  private tokenCount = 0;

  constructor(readonly server: FakeServer) {
    this.publish();
  }

  get newest(): FileHost {
    return this.snapshots.at(-1)!;
  }

  publish(): FileHost {
    const { version } = this.server.core;
    const host = new FileHost(
      this.server.core.exportConfirmed().slice(),
      4096,
      undefined,
      version,
      PROJECT,
      `http://fake/v1/snapshots/${PROJECT}/${version}-snapshot.db`,
    );
    this.snapshots.push(host);
    return host;
  }

  async open(options: ViewerOptions = {}): Promise<Viewer> {
    const platform = { ...this.server.platform, fetch: this.fetch };
    const sign = (): { token: string; end(): void } => {
      const token = `sign:${this.tokenCount++}`;
      return { token, end: () => void this.cancelled.add(token) };
    };
    const target = options.base === undefined ? { url: 'http://fake', project: PROJECT } : {};
    return openViewerOn(
      { ...target, pollSeconds: 0, ...options },
      { platform, port: () => this.port(), sign, seen: () => true },
    );
  }

  private readonly fetch: Fetch = async (url, init) => {
    if (!this.reachable) throw new TypeError('fetch failed');
    if (init?.method === 'HEAD') return new Response();
    const { pathname, searchParams } = new URL(url);
    // A request for one byte asks for the client's rights.
    if (new Headers(init?.headers).has('range'))
      return new Response(this.newest.file.slice(0, 1), { status: 206, headers: this.server.rights });
    const host = this.snapshots.find(({ snapshot }) => snapshot.hash === searchParams.get('hash')) ?? this.newest;
    if (searchParams.has('hash') && this.retired.has(host))
      return Response.json({ error: { code: 'gone', message: 'it no longer exists', errors: [] } }, { status: 410 });
    const { version, size, pageSize, hash, url: address } = host.snapshot;
    const announcement = {
      project: PROJECT,
      version,
      size,
      page_size: pageSize,
      hash,
      role: this.role,
      url: `${address}${this.signature}`,
    };
    if (pathname === `/v1/projects/${PROJECT}/snapshot` || pathname === '/files/latest.json')
      return Response.json(announcement);
    if (pathname === `/v1/projects/${PROJECT}/pages` && this.listsPages)
      return Response.json({ pages: this.pages(searchParams) });
    return this.server.platform.fetch!(url, init);
  };

  private pages(query: URLSearchParams): number[] {
    const [a, b] = ['from', 'to'].map(
      (end) => this.snapshots.find(({ snapshot }) => `${snapshot.version}-${snapshot.hash}` === query.get(end))!.file,
    ) as [Uint8Array, Uint8Array];
    const pages = Math.ceil(Math.max(a.length, b.length) / 4096);
    const page = (file: Uint8Array, at: number): Uint8Array => file.subarray(at * 4096, (at + 1) * 4096);
    return Array.from({ length: pages }, (_, at) => at + 1).filter(
      (number) => Buffer.compare(page(a, number - 1), page(b, number - 1)) !== 0,
    );
  }

  private port(): Port {
    const port: Port = {
      send: (message) => void setImmediate(() => host.receive(structuredClone(message))),
      onMessage: () => undefined,
      broken: () => undefined,
      close: () => undefined,
    };
    const transport = (url: string, headers: Record<string, string>): RangeResponse =>
      this.hostFor(url).transport(url, headers);
    const asyncTransport = (url: string, headers: Record<string, string>, maxBytes: number): Promise<RangeResponse> =>
      this.hostFor(url).asyncTransport(url, headers, maxBytes);
    const host = new ViewerWorker(
      {
        sqlite3: () => loadSqlite3({}),
        transport,
        asyncTransport,
        sameOrigin: () => true,
        isAwaited: (token) => !this.cancelled.has(token),
        now: () => performance.now(),
      },
      (told) => void setImmediate(() => port.onMessage(structuredClone(told))),
    );
    return port;
  }

  private hostFor(url: string): Pick<FileHost, 'transport' | 'asyncTransport'> {
    if (!this.reachable) throw new StoreError('unreachable', 'the host is unreachable');
    const host = this.snapshots.find(({ snapshot }) => snapshot.url === url.replace(/\?.*/, ''))!;
    const fault = !url.endsWith(this.signature) ? 'responds 403' : this.retired.has(host) ? 'responds 410' : undefined;
    if (fault === undefined) return host;
    const failing = new FileHost(host.file);
    failing.permanentFault = fault;
    return failing;
  }
}
