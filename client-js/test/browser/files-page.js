/** The page of tests/browser/test_files_guide.py. The modules `sample-N` are those of docs/files.md. */
import { createElement as h, StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { acceptFiles } from 'sample-0';
import { showPhoto } from 'sample-1';
import { Photo } from 'sample-2';
import { acceptFolders } from 'sample-3';
import { loadModel, loadPanorama } from 'sample-4';
import { setThumbnail } from 'sample-5';
import { openStore } from 'sharelite';
import { createAssets } from 'sharelite/assets';
import { AssetField } from 'sharelite/forms/react';
import { createProjects } from 'sharelite/projects';
import { DraftProvider, StoreProvider, useDraft } from 'sharelite/react';

function Form() {
  const { draft, begin, save, cancel } = useDraft('layer/l1');
  const button = (label, action) => h('button', { type: 'button', onClick: () => action() }, label);
  return h(
    DraftProvider,
    { draft },
    h(AssetField, { path: 'layer/l1/model' }),
    h(Photo),
    button('Edit', begin),
    button('OK', save),
    button('Discard', cancel),
  );
}

window.showPage = async (project, token) => {
  const store = await openStore({ url: location.origin, project, token, wasmUrl: '/client/sqlite3.wasm' });
  const projects = createProjects({ url: location.origin, token });
  acceptFiles(store, document.querySelector('#picker'));
  acceptFolders(store, document.querySelector('h1'));
  createRoot(document.querySelector('main')).render(h(StrictMode, null, h(StoreProvider, { store }, h(Form))));
  Object.assign(window, {
    store,
    projects,
    assets: createAssets(store),
    loadModel,
    loadPanorama,
    setThumbnail,
    showPhoto,
  });
};
