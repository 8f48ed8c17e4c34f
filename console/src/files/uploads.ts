/** The console keeps nothing on the device, so a store must stay open until its files are uploaded. */
import type { Store } from 'sharelite';

const unfinished = new Map<Promise<unknown>, Store>();

/** The page that has added the file shows a failure. */
export function trackUpload(store: Store, upload: Promise<unknown>): void {
  const forget = () => unfinished.delete(upload);
  unfinished.set(upload, store);
  upload.then(forget, forget);
}

export const unfinishedUploads = (store: Store): Promise<unknown>[] =>
  [...unfinished].flatMap(([upload, owner]) => (owner === store ? [upload] : []));
