import { afterEach, expect, it, vi } from 'vitest';
import { importFile, type Send } from '../../../console/src/projects/importFile.js';

const PIECE = 50;

afterEach(() => vi.unstubAllGlobals());

/** A server that accepts uploads, and fails the requests for which `isDown` is true. */
function server(size: number, isDown: (request: number) => boolean): Send {
  let received = 0;
  let requests = 0;
  let polls = 0;
  return async (method, path, body) => {
    if (isDown(++requests)) throw Object.assign(new Error('the server does not answer'), { status: 0 });
    if (method === 'PUT') received += (body as Blob).size;
    if (path.endsWith('/finish')) polls = 1;
    else if (polls > 0) polls++;
    const state = polls === 0 ? 'receiving' : polls < 4 ? 'working' : 'ready';
    return Response.json(
      path === 'v1/imports' && method === 'GET' ? { imports: [] } : { id: 'x', size, piece: PIECE, received, state },
    );
  };
}

async function runImport(file: Blob, send: Send, signal = new AbortController().signal): Promise<{ state: string }> {
  return importFile(file, { name: 'plan' }, send, () => undefined, signal);
}

it.each([
  ['continues after the uploaded part', globalThis.crypto, ['GET v1/imports', `PUT v1/imports/x?offset=${PIECE}`]],
  [
    'starts over if no hash can show that the file is unchanged',
    {},
    ['POST v1/workspaces/default/imports', 'PUT v1/imports/x?offset=0', `PUT v1/imports/x?offset=${PIECE}`],
  ],
])('the console resumes an interrupted import: %s (J4)', async (_, crypto, expected) => {
  vi.stubGlobal('setTimeout', (then: () => void) => setImmediate(then));
  vi.stubGlobal('crypto', crypto);
  const requests: string[] = [];
  const target = { workspace: 'default', title: '', name: 'plan' };
  const found = { ...target, id: 'x', size: 2 * PIECE, piece: PIECE, received: PIECE, state: 'receiving' };
  const done = await runImport(new Blob([new Uint8Array(2 * PIECE)]), async (method, path) => {
    requests.push(`${method} ${path}`);
    if (path === 'v1/imports' && method === 'GET') return Response.json({ imports: [found] });
    if (method === 'POST') Object.assign(found, path.endsWith('/finish') ? { state: 'ready' } : { received: 0 });
    if (method === 'PUT') found.received += PIECE;
    return Response.json(found);
  });
  expect(done.state).toBe('ready');
  expect(requests).toEqual([...expected, 'POST v1/imports/x/finish']);
});

it.each([
  ['while it is hashed', undefined, []],
  ['while it begins', 'POST', ['GET v1/imports', 'POST v1/workspaces/default/imports', 'DELETE v1/imports/x']],
])('the console removes a cancelled import %s', async (_, last, expected) => {
  const requests: string[] = [];
  const stop = new AbortController();
  const answer = runImport(
    new Blob([new Uint8Array(PIECE)]),
    async (method, path) => {
      requests.push(`${method} ${path}`);
      if (method === last) stop.abort();
      return Response.json(
        method === 'GET' ? { imports: [] } : { id: 'x', size: PIECE, piece: PIECE, received: 0, state: 'receiving' },
      );
    },
    stop.signal,
  );
  if (last === undefined) stop.abort();
  await expect(answer).rejects.toThrow(/abort/i);
  expect(requests).toEqual(expected);
});

it.each([
  ['sends', (request: number) => request >= 4 && request < 8],
  ['waits for the project', (request: number) => request >= 7 && request < 10],
])('the console continues an import after a server outage while it %s (J4)', async (_, isDown) => {
  vi.stubGlobal('setTimeout', (then: () => void) => setImmediate(then));
  const done = await runImport(new Blob([new Uint8Array(3 * PIECE)]), server(3 * PIECE, isDown));
  expect(done).toMatchObject({ state: 'ready', received: 3 * PIECE });
});
