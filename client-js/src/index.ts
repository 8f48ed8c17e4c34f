/** Entry point of the package. `api.ts` documents the types. */
import type { OpenOptions, OpenStore } from './api.js';
import { openStoreOn } from './store/open-store.js';

export type * from './api.js';
export { StoreError } from './errors.js';
export { pinContract } from './store/pin-contract.js';
export { deviceCopy } from './device/copy.js';
export { createSharedValue, type SharedValue } from './device/shared-value.js';
export { shareDraft, showDrafts } from './drafts/share.js';
export { storeLite, StoreLite, type Info } from './lists/storelite.js';
export { from, From, Where, type FieldName } from './lists/where.js';
export { move, newId, type MoveTarget } from './lists/move.js';
export { bindField } from './forms/bind-field.js';
export { fieldsAt } from './forms/fields.js';
export { pathTo } from './paths/to.js';
export { createUndoManager } from './undo/undo.js';
export type * from './history/history-api.js';
export { createHistory } from './history/history.js';
export { showPastVersion } from './history/past-version.js';
export type * from './projects/projects-api.js';
export { linkUrl, readLink } from './projects/link-urls.js';
export { createProjects } from './projects/projects.js';
export type * from './search/search-api.js';
export { createSearch } from './search/search.js';
export { openStoreOn } from './store/open-store.js';
export type { Platform } from './sync/platform.js';
export type { OpenTransport, Socket, Transport, TransportListener } from './sync/transport.js';
export type { Timers } from './sync/timers.js';

/** Opens a project and keeps it in sync. Rejects with StoreError if it cannot be loaded. */
export const openStore: OpenStore = (options) => openStoreOn(options as OpenOptions);
