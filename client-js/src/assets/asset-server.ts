/** The requests about assets that are sent and answered as JSON. `piece-sender.ts` sends the bytes. */
import { pathSegment, withQuery, type Http } from '../sync/http.js';
import type { AssetDetails, AssetInfo, AssetPage, PruneOptions, PruneResult } from './assets-api.js';

type WireInfo = Omit<AssetDetails, 'fileCount'> & { file_count: number };

export class AssetServer {
  /** Below `/v1`. */
  readonly path: string;

  constructor(
    readonly http: Http,
    project: string,
  ) {
    this.path = `/projects/${pathSegment(project)}/assets`;
  }

  /** Leaves out the ids that the server does not know, or that the user's role may not see. */
  async find(ids: readonly string[]): Promise<AssetInfo[]> {
    return (await this.page({ ids: ids.join(',') })).assets;
  }

  async page(query: Record<string, string | number | undefined>): Promise<AssetPage> {
    const page = await this.http.json<{ assets: WireInfo[]; next?: string | null }>('GET', withQuery(this.path, query));
    return { assets: page.assets.map((info) => this.readInfo(info)), next: page.next ?? undefined };
  }

  async get(id: string): Promise<AssetDetails> {
    return this.readInfo(await this.http.json('GET', `${this.path}/${pathSegment(id)}`));
  }

  remove(id: string): Promise<void> {
    return this.http.json('DELETE', `${this.path}/${pathSegment(id)}`);
  }

  prune({ before, keepDays, dryRun }: PruneOptions): Promise<PruneResult> {
    return this.http.json('POST', `${this.path}/prune`, { before, keep_days: keepDays, dry_run: dryRun });
  }

  /** The server returns a path from its own root. A proxy may serve it below another path. */
  private readInfo({ file_count, url, ...info }: WireInfo): AssetDetails {
    const absolute = url && this.http.servers.base + url.slice(url.lastIndexOf('/v1/assets/'));
    return { ...info, fileCount: file_count, ...(absolute && { url: absolute }) };
  }
}
