/** Projects, members and links over HTTP. */
import type { Schema } from '../contract/contract-schema.js';
import { DEFAULT_WORKSPACE, Http, pathSegment, withQuery } from '../sync/http.js';
import { createPlatform, type Platform } from '../sync/platform.js';
import { rolesOf } from './contract-roles.js';
import type {
  CurrentUser,
  ForkOptions,
  Link,
  Member,
  NewProject,
  Project,
  ProjectPage,
  Projects,
  ProjectSettings,
  ProjectsOptions,
} from './projects-api.js';

type WireUser = Omit<CurrentUser, 'personalWorkspace' | 'canCreate'> & {
  personal_workspace: string | null;
  can_create: boolean;
};
type WirePage = Omit<ProjectPage, 'next'> & { next: string | null };
type Origin = { project: string; version: ForkOptions['version'] };

/** Gives access to the projects on a server, and to their members and links. */
export function createProjects(options: ProjectsOptions = {}, overrides: Partial<Platform> = {}): Projects {
  const platform = createPlatform(overrides);
  return projectsOn(new Http(options, platform), platform);
}

export function projectsOn(http: Http, { randomHex }: Pick<Platform, 'randomHex'>): Projects {
  async function request<T>(method: string, project: string, path = '', body?: unknown): Promise<T> {
    return http.json(method, `/projects/${pathSegment(await http.project({ project }))}${path}`, body);
  }

  function withAbsoluteUrl(project: Project): Project {
    const { thumbnail } = project;
    if (thumbnail === undefined) return project;
    // The server returns a path from its own root. A proxy may serve it below another path.
    return { ...project, thumbnail: http.servers.base + thumbnail.slice(thumbnail.indexOf('/v1/assets/')) };
  }

  async function update(project: string, settings: ProjectSettings): Promise<Project> {
    return withAbsoluteUrl(await request('PATCH', project, '', settings));
  }

  async function me(): Promise<CurrentUser> {
    const { personal_workspace, can_create, ...user } = await http.json<WireUser>('GET', '/me');
    return { ...user, personalWorkspace: personal_workspace, canCreate: can_create };
  }

  async function defaultWorkspace(origin: Origin | undefined): Promise<string> {
    const [user, source] = await Promise.all([me(), origin && request<Project>('GET', origin.project)]);
    if (source !== undefined && canCreateIn(user, source.workspace)) return source.workspace;
    return user.personalWorkspace ?? DEFAULT_WORKSPACE;
  }

  async function create({ workspace, id = randomHex(32), ...settings }: NewProject, from?: Origin): Promise<Project> {
    const path = `/workspaces/${pathSegment(workspace ?? (await defaultWorkspace(from)))}/projects`;
    // The id makes retries safe, also if another cluster node has to be asked.
    const body = { ...settings, from, id: [id.replaceAll('-', '').toLowerCase(), 1] };
    return withAbsoluteUrl(await http.json('POST', path, body));
  }

  return {
    me,
    async list({ workspace, search, sort, limit, after } = {}) {
      const path = workspace === undefined ? '/projects' : `/workspaces/${pathSegment(workspace)}/projects`;
      const query = { q: search || undefined, sort, limit, after };
      const page = await http.json<WirePage>('GET', withQuery(path, query));
      return { ...page, projects: page.projects.map(withAbsoluteUrl), next: page.next ?? undefined };
    },
    get: async (project) => withAbsoluteUrl(await request('GET', project)),
    create: (settings = {}) => create(settings),
    fork: async (project, { version, ...settings } = {}) =>
      create(settings, { project: await http.project({ project }), version }),
    update,
    async setThumbnail(project, ref) {
      const { meta } = await request<Project>('GET', project);
      return update(project, { meta: { ...meta, thumbnail: ref ?? undefined } });
    },
    remove: (project) => request('DELETE', project),
    async roles(project) {
      const { document, hash } = await request<{ document: Schema; hash: string }>('GET', project, '/contract');
      return rolesOf(document, hash);
    },
    members: (project) => ({
      list: async () => (await request<{ members: Member[] }>('GET', project, '/members')).members,
      set: async (user, { role, parameters, name }) =>
        request('PUT', project, `/members/${pathSegment(user)}`, { role, parameters, name }),
      remove: async (user) => request('DELETE', project, `/members/${pathSegment(user)}`),
    }),
    links: (project) => ({
      list: async () => (await request<{ links: Link[] }>('GET', project, '/links')).links,
      create: ({ role, parameters, expires }) => request('POST', project, '/links', { role, parameters, expires }),
      revoke: async (id) => request('DELETE', project, `/links/${pathSegment(id)}`),
    }),
  };
}

function canCreateIn({ admin, workspaces }: CurrentUser, workspace: string): boolean {
  const claim = Object.hasOwn(workspaces, workspace) ? workspaces[workspace] : undefined;
  const role = typeof claim === 'object' ? claim.role : claim;
  return admin || role === 'member' || role === 'editor' || role === 'owner';
}
