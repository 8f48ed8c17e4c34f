import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { linkUrl, readLink } from '../../src/projects/index.js';
import { errorMessage } from '../../src/zh.js';
import { PROJECT } from '../fake/server.js';
import { DeviceScenario } from '../fake/windows.js';

const X = 'annotation/a1/x';
const LINK = `link.${PROJECT}.${'s'.repeat(32)}`;
const VISITOR = `${LINK}.visitor`;
const OPTIONS = { token: VISITOR, device: true };

function visit(): DeviceScenario {
  const env = new DeviceScenario();
  env.server.welcomeOverrides = { user: `visitor:${createHash('sha256').update(VISITOR).digest('hex').slice(0, 32)}` };
  return env;
}

const tokensOf = ({ server }: DeviceScenario): unknown[] =>
  server.received.filter(({ type }) => type === 'hello').map(({ token }) => token);

describe('a link', () => {
  it('gets the same visitor on every connection (S21)', async () => {
    const env = new DeviceScenario();
    await env.open({ token: LINK, device: false });
    await env.open({ token: async () => LINK, device: false });
    const [first, second] = tokensOf(env);
    expect([first, second]).toEqual([expect.stringMatching(new RegExp(`^${LINK}\\.[0-9a-f]{32}$`)), first]);
  });

  it('opens its copy on the device without a network (S21)', async () => {
    const env = visit();
    await (await env.open(OPTIONS)).kill();
    await env.goOffline();
    expect((await env.open(OPTIONS)).store.get('annotation/a1/name')).toBe('One');
  });

  it.each(['not_found', 'unauthenticated'])('ends with %s; the copy goes and the edits stay (S22)', async (code) => {
    const env = visit();
    const { store, kill } = await env.open({ ...OPTIONS, token: () => VISITOR });
    env.server.paused = true;
    store.set(X, 5);
    await env.server.goodbye(code, 'no');
    await env.settle();
    const connections = tokensOf(env).length;
    await env.goOnline();
    expect(store.status).toMatchObject({ connection: 'offline', pending: 1, error: { code: 'invalid_link' } });
    expect([tokensOf(env).length, errorMessage(store.status.error!)]).toEqual([
      connections,
      expect.stringContaining('链接'),
    ]);
    await kill();
    await env.goOffline();
    expect((await env.copy(OPTIONS)).unsent).toHaveLength(1);
    await expect(env.open(OPTIONS)).rejects.toMatchObject({ code: 'unreachable' });
  });

  it('is kept in the fragment of a URL', () => {
    const url = linkUrl(LINK, 'https://app.example/edit?lang=zh#old');
    expect(url).toBe(`https://app.example/edit?lang=zh#link=${LINK}`);
    expect(readLink(url)).toEqual({ project: PROJECT, token: LINK });
    expect(readLink('https://app.example/#link=a.jwt.token')).toBeUndefined();
  });
});

describe('an error code that the client does not know', () => {
  it('keeps a rejected edit for a retry (E10)', async () => {
    const env = new DeviceScenario();
    const { store } = await env.open({ device: false });
    env.server.rejectionOf = () => 'from_a_later_release';
    await store.set(X, 5).confirmed;
    env.server.rejectionOf = () => undefined;
    expect(store.rejected.list).toMatchObject([{ reason: { code: 'from_a_later_release' } }]);
    expect((await store.rejected.retry(store.rejected.list[0]!.id).confirmed).kind).toBe('committed');
  });

  it('in a goodbye delays pending edits (S10)', async () => {
    const env = new DeviceScenario();
    const { store } = await env.open({ device: false });
    await env.server.goodbye('over_quota', 'too many connections');
    await env.settle();
    const { confirmed } = store.set(X, 5);
    expect(store.status.error?.code).toBe('over_quota');
    await env.goOnline();
    expect((await confirmed).kind).toBe('committed');
  });
});
