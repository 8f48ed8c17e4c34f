/** Uses each part of the client that loads a file of its own: both engines and both workers. */
import { openStore } from 'sharelite/devtools';
import { openViewer } from 'sharelite/viewer';

globalThis.openStore = openStore;
globalThis.useEveryFile = async (url, project) => {
  const results = [];
  for (const engine of ['sqlite-wasm', 'sqljs']) {
    const store = await openStore({ url, project, contract: 'todo', engine, device: engine === 'sqlite-wasm' });
    const { kind } = await store.transact((t) => t.insert('todo', { id: engine, title: engine })).confirmed;
    results.push([store.status.engine, kind, store.status.storage !== 'memory']);
    store.close();
  }
  const viewer = await openViewer({ url, project });
  results.push(await viewer.query("SELECT name FROM sqlite_schema WHERE name = 'todo'"));
  viewer.close();
  return results;
};
