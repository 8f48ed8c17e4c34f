/**
 * Decides which copy on the device belongs to a page (SPEC B1).
 *
 * A copy belongs to the id and the epoch of a project, which are the same on all nodes. URLs and names change, so a copy
 * only remembers them, to be found without a network.
 */
import type { OpenOptions } from '../api.js';
import type { Http } from '../sync/http.js';

/** A URL of a server, and the id or name by which a page has opened a project there. */
export interface CopyAddress {
  url: string;
  project: string;
}

export interface CopyIdentity {
  /** Names the copy among those of its user. */
  folder: string;
  /** The id of the project. */
  project: string;
  epoch: string;
  addresses: CopyAddress[];
}

export interface ChosenCopy {
  identity: CopyIdentity;
  /**
   * Set for a new copy: those of the same project id with another epoch and other URLs. One server was restored from the
   * backup of the other. It may replace that server, or be a trial that must not get its edits.
   */
  relatives: CopyIdentity[];
  /** The project's id, if the server was asked for it. */
  currentId?: string;
}

/** The copy for a page, which may be a new one. Rejects with StoreError if the server must be asked and fails. */
export async function chooseCopy(
  copies: readonly CopyIdentity[],
  options: Pick<OpenOptions, 'project' | 'contract'>,
  http: Http,
): Promise<ChosenCopy> {
  const addresses = http.servers.bases.map((url) => ({ url, project: options.project }));
  const known = copies.find((copy) => addresses.some((address) => hasAddress(copy, address)));
  if (known !== undefined) return { identity: { ...known, addresses }, relatives: [] };

  const project = await http.project(options);
  const { epoch } = await http.contract(project);
  const ofProject = copies.filter((copy) => copy.project === project);
  const moved = ofProject.find((copy) => copy.epoch === epoch || sharesUrl(copy, http));
  if (moved !== undefined) return { identity: { ...moved, addresses }, relatives: [], currentId: project };

  // Windows that open at the same time choose the same name. It is taken if that copy has another project now (SPEC B6).
  let folder = `${project} ${epoch}`;
  while (copies.some((copy) => copy.folder === folder)) folder += '+';
  return { identity: { folder, project, epoch, addresses }, relatives: ofProject, currentId: project };
}

/** Whether the copy was opened with one of the page's URLs. */
export function sharesUrl(copy: CopyIdentity, http: Http): boolean {
  return copy.addresses.some(({ url }) => http.servers.bases.includes(url));
}

/** Adds the addresses of other pages, unless they have opened another project. */
export function withAddressesOf(identity: CopyIdentity, stored: CopyIdentity | undefined): CopyIdentity {
  if (stored?.project !== identity.project) return identity;
  const added = identity.addresses.filter((address) => !hasAddress(stored, address));
  return { ...identity, addresses: [...stored.addresses, ...added] };
}

function hasAddress({ addresses }: CopyIdentity, { url, project }: CopyAddress): boolean {
  return addresses.some((address) => address.url === url && address.project === project);
}
