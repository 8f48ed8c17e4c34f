/** The dark and light theme, remembered by the browser. */
import { Cell } from '../cell';
import { writeStored, readStored } from '../storage';
import { DARK, LIGHT, type Theme } from '../scene/theme';

const KEY = 'sharelite-demo-theme';

function show(theme: Theme): void {
  document.documentElement.dataset.theme = theme.name;
  writeStored(KEY, theme.name);
}

export const themeCell = new Cell<Theme>(readStored(KEY) === 'light' ? LIGHT : DARK);
show(themeCell.get());
themeCell.watch(show);
