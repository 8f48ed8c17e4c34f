/** The way to the server, which the user can cut to try working offline. */
import { createProjects, type Platform } from 'sharelite';
import { SimulatedNetwork } from 'sharelite/plugin';
import { Cell } from './cell';
import { clientOptions } from './signIn';
import { remember, remembered } from './storage';

export const network = new SimulatedNetwork();
export const isCut = new Cell(false);
network.subscribe(() => isCut.set(network.conditions.isOffline));

export const projects = createProjects(clientOptions, network.platform);

type AssetInfo = { id: string; expires?: number | null };

/**
 * The browser caches the files that the user has seen, but only the server knows their signed URLs. So its answers are
 * remembered until they expire, and repeated while it cannot be reached.
 */
const fetchOrRecall: Platform['fetch'] = async (url, init) => {
  const [, project, ids] = /\/projects\/(\w+)\/assets\?ids=([^&]*)/.exec(url) ?? [];
  const request = network.platform.fetch!(url, init);
  if (ids === undefined) return request;
  const asked = decodeURIComponent(ids).split(',');
  const recall = (areAsked: boolean): AssetInfo[] =>
    ((remembered()[project!] ?? []) as AssetInfo[]).filter(
      ({ id, expires }) => asked.includes(id) === areAsked && (expires ?? Infinity) > Date.now(),
    );
  try {
    const response = await request;
    if (response.ok) remember(project!, [...recall(false), ...(await response.clone().json()).assets]);
    return response;
  } catch (error) {
    if (recall(true).length === 0) throw error;
    return Response.json({ assets: recall(true) });
  }
};

export const platform = { ...network.platform, fetch: fetchOrRecall };
