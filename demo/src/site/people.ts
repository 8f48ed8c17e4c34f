/** The other users who are online, with their cursors and selections. Uses presence, so nothing is stored. */
import { createSharedValue, type Presence, type SharedValue, type Store, type Tree } from 'sharelite';
import type { FieldOptions } from 'sharelite/forms';
import { Cell } from '../cell';
import { t } from '../language';
import { BROWSER_ID } from '../storage';
import type { Vector } from './rows';

export interface Person {
  client: string;
  name: string;
  color: string;
  /** The position of their cursor; undefined if it is not in a view. */
  at?: Vector | undefined;
  selected?: string | undefined;
  /** The focused field. */
  field?: string | undefined;
  /** The same in all windows of the user. */
  id: string;
}

const COLORS = ['#f2b35d', '#5cc8bb', '#c58cf0', '#f07f8b', '#7fb2ff', '#9ad36a', '#f39ad0', '#e2d060'];
const THROTTLE_MS = 45;

export class People {
  readonly others = new Cell<Person[]>([]);
  /** How bound fields publish and read the focused field. */
  readonly presence: NonNullable<FieldOptions['presence']> = {
    announce: (path) => this.publish({ field: path ?? undefined }),
    field: (state) => fieldIn(state),
  };
  private readonly color: SharedValue<string>;
  readonly me: Person;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private lastSent = 0;
  private readonly stop: () => void;

  constructor(
    private readonly store: Store,
    name: string,
  ) {
    const id = `${BROWSER_ID} ${name}`;
    this.color = createSharedValue(store, `color of ${name}`, colorOf(id));
    this.me = { client: store.status.client, id, name, color: this.color.get() };
    this.color.subscribe((color) => {
      this.publish({ color });
      this.updateOthers(parsePeers(store.presence.peers));
    });
    this.stop = store.presence.subscribe((peers) => this.updateOthers(parsePeers(peers)));
    this.updateOthers(parsePeers(store.presence.peers));
    this.send();
  }

  close(): void {
    clearTimeout(this.timer);
    this.stop();
    this.color.close();
  }

  publish(update: Partial<Pick<Person, 'at' | 'selected' | 'field' | 'color'>>): void {
    Object.assign(this.me, update);
    this.timer ??= setTimeout(() => this.send(), Math.max(0, THROTTLE_MS - (performance.now() - this.lastSent)));
  }

  /** If two users have the same colour, the one with the later id chooses another, as long as one is free. */
  private updateOthers(people: Person[]): void {
    // A window that cannot use the device has a presence of its own.
    const others = people.filter(({ id }) => id !== this.me.id);
    const isTaken = others.some(({ id, color }) => color === this.me.color && id < this.me.id);
    const free = COLORS.find((color) => others.every((other) => other.color !== color));
    if (isTaken && free) this.color.set(free);
    this.others.set(others);
  }

  private send(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
    this.lastSent = performance.now();
    const { id, name, color, at, selected, field } = this.me;
    // The states of all windows are merged, so each leaves out what it does not have.
    this.store.presence.set({
      id,
      name,
      color,
      ...(at && { at: [at.x, at.y, at.z].map(round) }),
      ...(selected && { selected }),
      ...(field && { field }),
    });
  }
}

function fieldIn(state: Tree): string | undefined {
  const field = state !== null && typeof state === 'object' && 'field' in state ? state.field : undefined;
  return typeof field === 'string' ? field : undefined;
}

const round = (metres: number): number => Math.round(metres * 100) / 100;

function colorOf(client: string): string {
  let sum = 0;
  for (const letter of client) sum = (sum * 31 + letter.charCodeAt(0)) >>> 0;
  return COLORS[sum % COLORS.length]!;
}

/**
 * Only users who may edit: visitors of a public project could send anything, including another user's name. The format
 * of presence states is not guaranteed, so it is checked.
 */
function parsePeers(peers: Presence['peers']): Person[] {
  return [...peers].flatMap(([client, { user, name: verifiedName, state, canEdit }]) => {
    if (!canEdit || state === null || typeof state !== 'object' || Array.isArray(state) || state instanceof Uint8Array)
      return [];
    const { name, color, at, selected, id } = state as Record<string, Tree>;
    const [x, y, z] = (Array.isArray(at) ? at : []).filter((each) => Number.isFinite(each)) as number[];
    return [
      {
        client,
        name: verifiedName ?? (typeof name === 'string' && name ? name.slice(0, 40) : (user ?? t('Guest'))),
        color: typeof color === 'string' && /^#[0-9a-f]{6}$/.test(color) ? color : colorOf(client),
        at: z === undefined ? undefined : { x: x!, y: y!, z },
        selected: typeof selected === 'string' ? selected : undefined,
        field: fieldIn(state),
        id: typeof id === 'string' ? id : client,
      },
    ];
  });
}
