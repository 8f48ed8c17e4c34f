/** Identifies a draft and its content in all windows of a user. The content with the higher counter is newer. */
export interface SharedRevision {
  id: string;
  counter: number;
  /** The client that wrote the content. */
  client: string;
}

/** Added to the counter when a draft is closed, so that this wins over edits made elsewhere meanwhile. */
const CLOSING = 1000;

export function closing(shared: SharedRevision): SharedRevision {
  return { ...shared, counter: shared.counter + CLOSING };
}

export function isNewer(one: SharedRevision, other: SharedRevision): boolean {
  return one.counter > other.counter || (one.counter === other.counter && one.client > other.client);
}
