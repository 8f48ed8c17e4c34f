/** Lists, creates and shares projects. This entry point does not load SQLite. */
export { StoreError } from '../errors.js';
export { parameterText, readParameter } from './contract-roles.js';
export { linkUrl, readLink } from './link-urls.js';
export type * from './projects-api.js';
export { createProjects } from './projects.js';
