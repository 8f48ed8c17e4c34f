/** Projects, members and links on a real server with a login. */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import WebSocket from 'ws';
import type { OpenOptions, Store } from '../../src/api.js';
import { createHistory } from '../../src/history/history.js';
import { createProjects, type Projects } from '../../src/projects/index.js';
import { openStoreOn } from '../../src/store/open-store.js';
import type { Socket } from '../../src/sync/transport.js';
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

const SOON = { timeout: 30_000 };

async function open(options: OpenOptions): Promise<Store> {
  const socket = (url: string): Socket => new WebSocket(url) as unknown as Socket;
  const store = await openStoreOn({ url: server.url, ...options }, { socket });
  onTestFinished(() => store.close());
  await expect.poll(() => store.status.connection, SOON).toBe('online');
  return store;
}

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

  it('are created once if a call is repeated with its id (S24)', async () => {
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

  it('can have members whose ids contain special characters', async () => {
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
    await expect(visitor.get(id)).rejects.toMatchObject({ code: 'invalid_link' });
  });
});

describe('a name', () => {
  it('opens or creates a project in its workspace (S23)', async () => {
    const token = server.token('ivy', { workspaces: { north: 'member', south: 'member' } });
    const north = await open({ token, project: 'name:north/Größe & 50%', contract: NOTES });
    const south = await open({ token, project: 'name:south/Größe & 50%', contract: NOTES });
    expect(south.project).not.toBe(north.project);
    expect((await open({ token, project: 'name:north/größe & 50%' })).project).toBe(north.project);
  });

  it('opens nothing for strangers and visitors, who are told to use the id (S23)', async () => {
    const jan = as('jan', IN_ACME);
    const { id } = await jan.create({ workspace: 'acme', name: 'Map', contract: NOTES, public: true });
    const link = await jan.links(id).create({ role: 'reader' });
    const colleague = server.token('kim', IN_ACME);
    for (const login of [{}, { token: link.token }, { token: server.token('stranger') }, { token: colleague }]) {
      await expect(open({ ...login, project: 'name:acme/Map', contract: NOTES })).rejects.toThrow('by its id');
      expect((await open({ ...login, project: id })).status.role).toBe('reader');
    }
  });
});

describe('a display name', () => {
  it('comes with changes, conflicts, presence and the history', async () => {
    const token = server.token('lea', { name: 'Lea Wu' });
    const { id: project } = await as('lea').create({ contract: NOTES });
    const link = await as('lea').links(project).create({ role: 'editor' });
    const [lea, visitor] = await Promise.all([open({ token, project }), open({ token: link.token, project })]);
    await visitor.transact((t) => t.insert('note', { id: 'n' })).confirmed;
    const draft = visitor.draft();
    draft.set('note/n/text', 'mine');
    const names: unknown[] = [];
    visitor.subscribe('note', (_, { byName }) => names.push(byName));
    await expect.poll(() => lea.get('note/n'), SOON).toBeDefined();
    lea.transact((t) => {
      t.set('note/n/text', 'theirs');
      t.insert('note', { id: 'o' });
    });
    lea.presence.set({ name: 'Forged' });

    await expect.poll(() => [...visitor.presence.peers.values()], SOON).toMatchObject([{ name: 'Lea Wu' }]);
    await expect.poll(() => draft.conflicts, SOON).toMatchObject([{ by: 'lea', byName: 'Lea Wu' }]);
    expect([names, lea.status.name]).toEqual([['Lea Wu'], 'Lea Wu']);
    const { items } = await createHistory({ url: server.url, token, project }).commits({ limit: 2 });
    expect(items.map(({ by, byName }) => [by, byName])).toEqual([
      ['lea', 'Lea Wu'],
      [visitor.status.user, undefined],
    ]);
  });
});
