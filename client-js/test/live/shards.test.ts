/** The client on two real shards behind their router. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createProjects } from '../../src/projects/index.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const server = new ServerProcess().withShards(2);
beforeAll(() => server.start(), 120_000);
afterAll(() => server.stop());

const NOTES = {
  type: 'object',
  properties: {
    note: { type: 'array', items: { type: 'object', required: ['id'], properties: { id: { type: 'string' } } } },
  },
};
const SOON = { timeout: 60_000 };

type Status = { shards: { projects: number; slot_count: number }[]; moves: unknown[] };
const status = (): Promise<Status> => server.request('GET', '/shards') as Promise<Status>;

it('editors keep working while their project moves to another shard and back', { timeout: 180_000 }, async () => {
  await expect.poll(async () => (await status()).shards.map((each) => each.slot_count), SOON).toEqual([128, 128]);
  const projects = createProjects({ url: server.url });
  const { id } = await projects.create({ workspace: 'acme', contract: NOTES });
  const users = [await new User().open(server.url, id), await new User().open(server.url, id)];
  for (const { store } of users) onTestFinished(() => store.close());

  let written = 0;
  const first = (await status()).shards.findIndex((each) => each.projects > 0);
  for (const to of [1 - first, first]) {
    const body = JSON.stringify({ slots: id.slice(0, 2), to });
    const headers = { 'Content-Type': 'application/json' };
    expect((await fetch(`${server.url}/v1/shards/moves`, { method: 'POST', headers, body })).ok).toBe(true);
    await expect
      .poll(async () => {
        for (const { store } of users) store.transact((t) => t.insert('note', { id: `n${written++}` }));
        const { shards, moves } = await status();
        return moves.length === 0 && shards[to]!.projects === 1;
      }, SOON)
      .toBe(true);
    for (const { store } of users)
      await expect
        .poll(async () => [store.status.pending, (await store.query('SELECT id FROM note')).length], SOON)
        .toEqual([0, written]);
    expect((await projects.list()).projects.map((project) => project.id)).toEqual([id]);
  }
});
