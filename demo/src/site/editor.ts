/** What the views, the tree and the panel of one window have in common. */
import type { Store } from 'sharelite';
import { createAssets, type Assets } from 'sharelite/assets';
import type { Viewer } from 'sharelite/viewer';
import { Cell } from '../cell';
import { Editing } from './editing';
import { People } from './people';

/** What a click in a view does. */
export type Tool = 'select' | 'annotate' | 'measure' | 'draw' | 'route' | 'clip';

export interface Editor {
  readonly store: Store;
  readonly assets: Assets;
  readonly editing: Editing;
  readonly people: People;
  /** The paths of the selected rows, which are all of one table; or `site`. */
  readonly selection: Cell<readonly string[]>;
  readonly tool: Cell<Tool>;
  /** Shows an error to the user. */
  report(error: unknown): void;
}

export function createEditor(store: Store, user: string, report: Editor['report'], viewer?: Viewer): Editor {
  return {
    store,
    assets: createAssets(viewer ?? store),
    editing: new Editing(store, report),
    people: new People(store, user),
    selection: new Cell<readonly string[]>([]),
    tool: new Cell<Tool>('select'),
    report,
  };
}
