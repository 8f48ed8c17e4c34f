/** The dark or light theme, remembered by the browser. */
import { Cell } from './cell';
import { readStored, writeStored } from './storage';

const STORAGE_KEY = 'sharelite demo theme';

export const theme = new Cell<'dark' | 'light'>(readStored(STORAGE_KEY) === 'light' ? 'light' : 'dark');
document.documentElement.dataset.theme = theme.get();
theme.watch((chosen) => {
  document.documentElement.dataset.theme = chosen;
  writeStored(STORAGE_KEY, chosen);
});
