/** A page with a button that opens the share dialog. */
import { createElement as h, StrictMode, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { createProjects } from '../../src/projects/index.ts';
import { ShareDialog } from '../../src/react/index.ts';

function Page(props) {
  const [open, setOpen] = useState(false);
  return [
    h('button', { key: 'button', type: 'button', onClick: () => setOpen(true) }, 'Share'),
    h(ShareDialog, { key: 'dialog', ...props, open, onClose: () => setOpen(false) }),
  ];
}

window.showPage = (project, token, props) => {
  const page = h(Page, { projects: createProjects({ token }), project, ...props });
  createRoot(document.querySelector('main')).render(h(StrictMode, null, page));
};
