/** Projects, members and links on a real server with a login. */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createHistory } from '../../src/history/history.js';
import { createProjects, type Projects } from '../../src/projects/index.js';
import { ServerProcess } from '../fuzz/server-process.js';

const server = new ServerProcess().withLogin();
beforeAll(() => server.start());
afterAll(() => server.stop());

const NOTES = {
  type: 'object',
  properties: {
    note: {
      type: 'array',
      items: { type: 'object', required: ['id'], properties: { id: { type: 'string' }, text: { type: 'string' } } },
    },
  },
};
const IN_ACME = { workspaces: { acme: 'member' } };

const as = (user: string, claims = {}): Projects =>
  createProjects({ url: server.url, token: () => server.token(user, claims) });

describe('projects', () => {
  it('are created in the personal workspace, changed and deleted', async () => {
    const ada = as('ada', { name: 'Ada' });
    const me = await ada.me();
    expect(me).toMatchObject({ user: 'ada', name: 'Ada', canCreate: true });
    const { id, ...created } = await ada.create({ title: 'Plan', meta: { tags: ['a'] }, contract: NOTES });
    expect(created).toMatchObject({ workspace: me.personalWorkspace, title: 'Plan', name: null, role: 'owner' });
    await ada.update(id, { title: 'Roof', public: true });
    expect(await as('stranger').get(id)).toMatchObject({ title: 'Roof', meta: { tags: ['a'] }, role: 'reader' });
    await ada.remove(id);
    await expect(ada.get(id)).rejects.toMatchObject({ code: 'not_found' });
  });

  it('are created once if a call is repeated with its id', async () => {
    const id = randomUUID();
    const first = await as('bob').create({ id });
    expect((await as('bob').create({ id })).id).toBe(first.id);
  });

  it('are listed in pages, sorted and searched', async () => {
    const cleo = as('cleo', IN_ACME);
    for (const title of ['Wall b', 'Door', 'wall a']) await cleo.create({ title, workspace: 'acme' });
    await cleo.create({ title: 'Wall at home' });
    const options = { workspace: 'acme', search: 'WALL', sort: 'title', limit: 1 } as const;
    const first = await cleo.list(options);
    const second = await cleo.list({ ...options, after: first.next });
    expect([...first.projects, ...second.projects].map(({ title }) => title)).toEqual(['wall a', 'Wall b']);
    expect(second.next).toBeUndefined();
    expect((await cleo.list()).projects).toHaveLength(4);
  });

  it('are forked in their workspace, and copied from a foreign one into your own', async () => {
    const template = await as('dan', IN_ACME).create({ workspace: 'acme', contract: NOTES, public: true });
    const token = server.token('dan', IN_ACME);
    const fork = await createHistory({ url: server.url, token, project: template.id }).fork('Variant');
    expect((await as('dan').get('name:acme/Variant')).id).toBe(fork);
    const copy = await as('eva').fork(template.id, { title: 'Mine' });
    expect(copy).toMatchObject({ workspace: (await as('eva').me()).personalWorkspace, title: 'Mine', public: false });
  });

  it('are shared with members, whatever characters their id has', async () => {
    const user = 'https://login.example/a/../b?c';
    const { id } = await as('finn').create({ title: 'Shared' });
    const members = as('finn').members(id);
    await members.set(user, { role: 'editor', name: 'Gus' });
    expect(await members.list()).toContainEqual(expect.objectContaining({ user, name: 'Gus', role: 'editor' }));
    expect((await as(user).list()).projects).toMatchObject([{ id, role: 'editor' }]);
    await expect(members.remove('..')).rejects.toMatchObject({ code: 'invalid' });
    await members.remove(user);
    expect((await as(user).list()).projects).toEqual([]);
  });

  it('are shared with links until these are revoked', async () => {
    const { id } = await as('hana').create();
    const links = as('hana').links(id);
    const { token, ...link } = await links.create({ role: 'reader', expires: Date.now() + 3_600_000 });
    expect(await links.list()).toEqual([link]);
    const visitor = createProjects({ url: server.url, token });
    expect((await visitor.get(id)).role).toBe('reader');
    await links.revoke(link.id);
    await expect(visitor.get(id)).rejects.toMatchObject({ code: 'unauthenticated' });
  });
});
