/** Which server this page talks to, and as which user. A guest's link takes the place of a login. */
import { createProjects, readLink } from 'sharelite/projects';
import { token } from './login';

export const link = readLink();
export const connection = { url: import.meta.env.VITE_SHARELITE_URL ?? location.origin, token: link?.token ?? token };
export const projects = createProjects(connection);

// A browser does not load the page again if only the link in its address changes.
addEventListener('hashchange', () => location.reload());
