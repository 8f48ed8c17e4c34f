// The same as `openStore` of 'sharelite', with an inspector that production builds leave out.
import { openStore } from 'sharelite/devtools';
import type { Project } from './contracts/board';
import { texts } from './texts';

// From here on, TypeScript checks and completes every path and value.
declare module 'sharelite' {
  interface Register {
    project: Project;
  }
}

export const store = await openStore({
  url: import.meta.env.VITE_SHARELITE_URL,
  project: 'name:Board',
  contract: 'board',
}).catch((error: Error) => {
  document.body.textContent = `${texts.notOpened} ${error.message}`;
  throw error;
});
