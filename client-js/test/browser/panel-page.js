/** A page with a property panel and no other interface. */
import { createUndoManager } from '../../src/undo/undo.ts';
import { openStore } from '../../src/index.ts';
import { mountPropertyPanel } from '../../src/panel/index.ts';

window.showPage = async (options, props) => {
  window.store = await openStore({ ...options, wasmUrl: '/client/sqlite3.wasm' });
  window.undo = createUndoManager(window.store);
  window.panel = mountPropertyPanel(document.querySelector('main'), { store: window.store, ...props });
};
