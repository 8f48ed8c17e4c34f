/** Keeps one object for each row of a table. This is all the code between the store and the scene. */
import { pathTo, type Store, type Unsubscribe } from 'sharelite';
import type { ListName, RowIn } from '../site/rows';

export interface RowView<Row> {
  /** Called after it was created, and after each change of the row: by this user, a draft, undo or a colleague. */
  update(row: Row): void;
  dispose(): void;
}

export function bindRows<List extends ListName>(
  store: Store,
  list: List,
  create: (path: string) => RowView<RowIn<List>>,
): Unsubscribe {
  const views = new Map<string, RowView<RowIn<List>>>();
  const show = (path: string, row: RowIn<List> | undefined): void => {
    if (row === undefined) {
      views.get(path)?.dispose();
      views.delete(path);
      return;
    }
    if (!views.has(path)) views.set(path, create(path));
    views.get(path)!.update(row);
  };
  const showAll = (): void => {
    const rows = (store.get(list as string) ?? []) as unknown as RowIn<List>[];
    const byPath = new Map(rows.map((row) => [pathTo(list as string, row.id) as string, row]));
    for (const path of new Set([...views.keys(), ...byPath.keys()])) show(path, byPath.get(path));
  };
  showAll();
  const unsubscribe = store.subscribe({ rows: list as string }, (_, { paths }) => {
    if (paths.includes(list)) showAll();
    else for (const path of paths) show(path, store.get(path) as RowIn<List> | undefined);
  });
  return () => {
    unsubscribe();
    for (const view of views.values()) view.dispose();
  };
}
