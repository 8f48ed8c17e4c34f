/** Entry point `sharelite/assets`: files and folders that belong to a project. */
export type * from './assets-api.js';
export { parseAssetRef } from './asset-ref.js';
export { filesOf } from './chosen-files.js';
export { createAssets } from './assets.js';
