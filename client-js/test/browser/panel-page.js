/** A page with a property panel and no other interface. */
import { mountPropertyPanel } from '../../src/panel/index.ts';

window.showPage = async (options, props) => {
  // The server's bundle, because `device` needs the worker that lies beside it.
  const { createUndoManager, openStore } = await import(/* @vite-ignore */ `${location.origin}/client/sharelite.js`);
  window.store = await openStore(options);
  window.undo = createUndoManager(window.store);
  window.panel = mountPropertyPanel(document.querySelector('main'), { store: window.store, ...props });
};
