/** The page of tests/browser/test_formily_guide.py. The module `sample-0` is that of docs/formily.md. */
import { showProperties } from 'sample-0';
import { openStore } from 'sharelite';

window.showPage = async (project, token, path) => {
  window.store = await openStore({ url: location.origin, project, token, wasmUrl: '/client/sqlite3.wasm' });
  showProperties(document.querySelector('main'), window.store, path);
};
