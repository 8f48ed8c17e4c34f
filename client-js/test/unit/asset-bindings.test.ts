// @vitest-environment jsdom
/** The status of an asset in React, Vue and Svelte. */
import { act, createElement } from 'react';
import { createRoot } from 'react-dom/client';
import { expect, it } from 'vitest';
import { createApp, effectScope, ref } from 'vue';
import { StoreProvider, useAsset } from '../../src/react/index.js';
import { asset } from '../../src/svelte/index.js';
import { storePlugin, useAsset as useVueAsset } from '../../src/vue/index.js';
import { ENGINES } from '../engines.js';
import { SCENE } from '../fake/contract.js';
import { FakeServer } from '../fake/server.js';
import { connectStore } from '../fake/store.js';

(globalThis as { IS_REACT_ACT_ENVIRONMENT?: boolean }).IS_REACT_ACT_ENVIRONMENT = true;

const REF = `asset:${'1'.repeat(64)}/a.png`;

it('components follow an asset from missing to ready (G13)', async () => {
  const server = new FakeServer(ENGINES[0]!, SCENE);
  const store = await connectStore(server);
  const page = document.createElement('div');
  const root = createRoot(page);
  const State = (): string => useAsset(REF).state;
  await act(async () => root.render(createElement(StoreProvider, { store }, createElement(State))));
  const chosen = ref<string>();
  const inVue = createApp({})
    .use(storePlugin(store))
    .runWithContext(() => effectScope().run(() => useVueAsset(chosen))!);
  chosen.value = REF;
  let inSvelte = '';
  asset(store, REF).subscribe(({ state }) => (inSvelte = state));
  await act(() => server.clock.advance(0));
  expect([page.textContent, inVue.value.state, inSvelte]).toEqual(['missing', 'missing', 'missing']);

  server.findAssets = ([id]) => [{ id, state: 'ready', url: `/v1/assets/p/-/${id}/` }];
  await act(() => server.clock.advance(2000));
  expect([page.textContent, inVue.value.state, inSvelte]).toEqual(['ready', 'ready', 'ready']);
  act(() => root.unmount());
  store.close();
});
