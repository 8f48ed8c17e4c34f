/** The selection, shared by the panels and by all windows of a user. */
import { createSharedValue, type SharedValue, type Store } from 'sharelite';
import { Cell } from '../cell';
import { writeStored, readStored } from '../storage';
import { Group } from '../scene/group';

export interface Selection {
  readonly selected: Cell<string | undefined>;
  readonly group: Group;
  /** Moves the map to an object. */
  goTo(path: string, closer?: number): void;
}

/** A selection shared between windows. */
export interface SharedSelection extends Selection {
  /** Clears the selection in this window because the object no longer exists. Other windows check for themselves. */
  clearLocally(): void;
  stop(): void;
}

interface Selected {
  selected?: string | undefined;
  rows: readonly string[];
}

/** The latest request of a panel window to move all maps to an object, and its time. */
const destinationOf = (
  store: Store,
  user: string,
): SharedValue<{ path: string; closer?: number | undefined; at: number }> =>
  createSharedValue(store, `destination of ${user}`, { path: '', at: 0 });

/** A new or reloaded window takes over the selection of the others, or its own last one. */
function share({ selected, group, goTo }: Selection, store: Store, user: string): SharedSelection {
  const name = `sharelite demo selection: ${store.project} ${user}`;
  const shared = createSharedValue<Selected>(store, name, loadSelection(name));
  let isUpdating = false;
  const update = (value: Selected, action: () => void): void => {
    if (isUpdating) return;
    isUpdating = true;
    try {
      action();
    } finally {
      isUpdating = false;
    }
    writeStored(name, JSON.stringify(value), 'sessionStorage');
  };
  const show = (value: Selected): void =>
    update(value, () => {
      selected.set(value.selected);
      group.rows.set(value.rows);
    });
  const publish = (): void => {
    const value = { selected: selected.get(), rows: group.rows.get() };
    update(value, () => shared.set(value));
  };
  show(shared.get());
  const stops = [shared.subscribe(show), selected.watch(publish), group.rows.watch(publish), shared.close];
  return { selected, group, goTo, clearLocally: () => show({ rows: [] }), stop: () => stops.forEach((stop) => stop()) };
}

/** The selection of a window with a map. */
export function shareMapSelection(own: Selection, store: Store, user: string): SharedSelection {
  const selection = share(own, store, user);
  const destination = destinationOf(store, user);
  const opened = Date.now();
  destination.subscribe(({ path, closer, at }) => {
    if (at >= opened) own.goTo(path, closer);
  });
  return {
    ...selection,
    stop: () => {
      selection.stop();
      destination.close();
    },
  };
}

/** The selection of a window without a map. The other windows move their maps for it. */
export function sharePanelSelection(store: Store, user: string): SharedSelection {
  const selected = new Cell<string | undefined>(undefined);
  const destination = destinationOf(store, user);
  return share(
    { selected, group: new Group(selected), goTo: (path, closer) => destination.set({ path, closer, at: Date.now() }) },
    store,
    user,
  );
}

function loadSelection(name: string): Selected {
  try {
    return { rows: [], ...(JSON.parse(readStored(name, 'sessionStorage') ?? '{}') as Partial<Selected>) };
  } catch {
    return { rows: [] };
  }
}

export function openPanelWindow({ address: project }: { address: string }): void {
  const address = new URL(location.href);
  address.searchParams.set('panel', '');
  window.open(address, `panel ${project}`, 'popup,width=380,height=760');
}
