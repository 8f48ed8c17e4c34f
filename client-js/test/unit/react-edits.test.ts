// @vitest-environment jsdom
import { act, createElement as h, type ReactElement } from 'react';
import { createRoot, type Root } from 'react-dom/client';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Store } from '../../src/api.js';
import { RejectedEditList, StoreProvider, SyncStatus } from '../../src/react/index.js';
import { pluginHost } from '../../src/store/plugin-host.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

const X = 'annotation/a1/x';

(globalThis as { IS_REACT_ACT_ENVIRONMENT?: boolean }).IS_REACT_ACT_ENVIRONMENT = true;

let server: FakeServer;
let store: Store;
let root: Root;
let page: HTMLElement;

beforeEach(async () => {
  server = new FakeServer(ENGINES[0]!, SCENE);
  server.commit([['i', 'annotation', ['a1'], { name: 'One', order: 'a0', x: 1 }]]);
  store = await connectStore(server);
  page = document.body.appendChild(document.createElement('div'));
  root = createRoot(page);
});
afterEach(async () => {
  await act(async () => root.unmount());
  page.remove();
  document.documentElement.lang = '';
  vi.useRealTimers();
});

async function render(element: ReactElement): Promise<void> {
  await act(async () => root.render(h(StoreProvider, { store }, element)));
}

async function reject(x: number | string, code = 'conflict'): Promise<void> {
  server.rejectionOf = () => code;
  await act(async () => {
    await store.set(typeof x === 'string' ? 'annotation/a1/name' : X, x).confirmed;
    await waitForIdle();
  });
  server.rejectionOf = () => undefined;
}

async function press(name: string): Promise<void> {
  const button = [...page.querySelectorAll('button')].find(({ textContent }) => textContent === name);
  await act(async () => {
    button!.focus();
    button!.click();
    await waitForIdle();
  });
}

describe('SyncStatus', () => {
  it('counts uploads', async () => {
    server.reachable = false;
    await server.disconnectAll();
    pluginHost(store).setUploads(2);
    await render(h(SyncStatus));
    expect(page.textContent).toContain('2 uploads are not finished');
  });

  it('shows the connection, waiting edits and rejected ones', async () => {
    await render(h(SyncStatus, { className: 'mine' }));
    expect([page.textContent, page.querySelector('.mine') !== null]).toEqual(['Online', true]);
    await reject(4);
    await act(() => server.disconnectAll());
    await act(async () => void store.set(X, 5));
    expect(page.textContent).toBe('Offline1 edit is not sent yet · lost if you close this page1 edit was not accepted');
    document.documentElement.lang = 'zh-CN';
    await act(async () => void store.set(X, 6));
    expect(page.textContent).toBe('离线2 项修改尚未发送 · 关闭此页面后将丢失1 项修改未被接受');
  });

  it('says that access has ended, and that edits are still waiting (S22)', async () => {
    await render(h(SyncStatus));
    server.paused = true;
    await act(async () => void store.set(X, 5));
    await act(() => server.goodbye('not_found', 'there is no such project'));
    await act(waitForIdle);
    expect(page.textContent).toBe('No access1 edit is not sent yet · lost if you close this page');
  });

  it('does not flicker: it shows that edits are being saved only after a second', async () => {
    await render(h(SyncStatus, { language: 'en' }));
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    server.paused = true;
    await act(async () => void store.set(X, 5));
    await act(async () => vi.advanceTimersByTime(900));
    expect(page.textContent).toBe('Online');
    await act(async () => vi.advanceTimersByTime(200));
    expect(page.textContent).toMatch(/^Saving1 edit/);
  });
});

describe('RejectedEditList', () => {
  it.each([
    ['en', 'Save what is still valid'],
    ['zh', '保存仍然有效的部分'],
  ] as const)('retries all edits with one button, in %s (E13)', async (language, name) => {
    await render(h(RejectedEditList, { language }));
    await reject(7);
    await reject('Two');
    await press(name);
    expect([server.read('SELECT x, name FROM annotation'), page.textContent]).toEqual([[[7, 'Two']], '']);
  });

  it('is empty without rejected edits, and otherwise shows their content and the reason', async () => {
    await render(h(RejectedEditList));
    expect(page.innerHTML).toBe('');
    await reject(4);
    await reject(5, 'invalid');
    expect(page.querySelector('section')!.getAttribute('aria-label')).toBe('2 edits were not accepted');
    const [one, two] = [...page.querySelectorAll('li')].map(({ textContent }) => textContent);
    expect(one).toMatch(/^Another user changed it first\.annotation\/a1\n {2}x: 4Try again/);
    expect(two).toContain(store.rejected.list[1]!.reason.message);
  });

  it('sends edits again, discards them and opens them as a draft', async () => {
    const onEdit = vi.fn(({ id }: { id: string }) => void store.rejected.edit(id));
    await render(h(RejectedEditList, { onEdit }));
    for (const x of [4, 5, 6]) await reject(x);
    await press('Try again');
    expect([server.read('SELECT x FROM annotation'), page.querySelectorAll('li').length]).toEqual([[[4]], 2]);
    expect(document.activeElement).toBe(page.querySelector('section'));
    await press('Discard');
    await press('Edit');
    expect([store.get(X), store.drafts.length, onEdit.mock.calls.length, page.innerHTML]).toEqual([6, 1, 1, '']);
  });

  it('shows the keystrokes of one text as one edit', async () => {
    await render(h(RejectedEditList));
    for (const name of ['A', 'Ad', 'Ada', 'Bob']) await reject(name);
    expect([...page.querySelectorAll('pre')].map(({ textContent }) => textContent)).toEqual([
      'annotation/a1\n  name: Ada',
      'annotation/a1\n  name: Bob',
    ]);
    await press('Try again');
    expect([store.get('annotation/a1/name'), store.rejected.list.length]).toEqual(['Ada', 1]);
  });

  it('gives the reason in Chinese', async () => {
    await render(h(RejectedEditList, { language: 'zh' }));
    await reject(4, 'unique');
    expect(page.textContent).toContain('该值已被使用');
  });

  it('copies an edit, and reports failed actions', async () => {
    await render(
      h(RejectedEditList, {
        language: 'zh',
        onEdit: () => {
          throw new Error('another draft is open');
        },
      }),
    );
    await reject(4);
    await press('复制');
    expect(page.querySelector('[role=status]')!.textContent).toContain('请手动选择文本');
    const writeText = vi.fn(async () => undefined);
    vi.stubGlobal('navigator', { clipboard: { writeText } });
    await press('复制');
    vi.unstubAllGlobals();
    expect([writeText.mock.calls, page.querySelector('[role=status]')!.textContent]).toEqual([
      [['annotation/a1\n  x: 4']],
      '已复制',
    ]);
    await press('编辑');
    expect([page.querySelector('[role=status]')!.textContent, store.rejected.list.length]).toEqual([
      'another draft is open',
      1,
    ]);
  });
});
