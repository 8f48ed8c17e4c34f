/** What users can do on the board. Every write is visible at once and is sent in the background. */
import { newId, shareDraft, showDrafts, type Tree, type ValueAt } from 'sharelite';
import type { Project } from './contracts/board';
import { store } from './store';
import { texts } from './texts';

export type Note = ValueAt<Project, 'note'>[number];
export type Pointer = { name: string; x: number; y: number; field?: string | null };

const COLORS = ['yellow', 'green', 'blue', 'pink'] as const;
const ARROWS: Record<string, [number, number]> = {
  ArrowLeft: [-24, 0],
  ArrowRight: [24, 0],
  ArrowUp: [0, -24],
  ArrowDown: [0, 24],
};

const position = (x: number, y: number) => ({ x: Math.max(0, Math.round(x)), y: Math.max(64, Math.round(y)) });

export function addNote() {
  const place = position(
    scrollX + Math.random() * (innerWidth - 240),
    scrollY + 80 + Math.random() * (innerHeight - 360),
  );
  store.transact((t) => t.insert('note', { id: newId(), ...place }));
}

/** Writes with the same tag become one undo step. */
export function updateNote({ id }: Note, changes: Partial<Note>) {
  store.set(`note/${id}`, changes, { tag: Object.keys(changes).join() });
}

export function deleteNote({ id }: Note) {
  store.transact((t) => t.delete(`note/${id}`));
}

/** A drag is a draft: other users see the note move, but only its last position is saved. */
export function dragNote({ id, x, y }: Note, start: PointerEvent) {
  if (start.button !== 0) return;
  const draft = store.draft(`note/${id}`);
  shareDraft(store, draft);
  const drag = new AbortController();
  const { signal } = drag;
  addEventListener(
    'pointermove',
    ({ pageX, pageY }) => {
      // Another user may have deleted the note.
      if (store.get(`note/${id}`)) draft.set(`note/${id}`, position(x + pageX - start.pageX, y + pageY - start.pageY));
    },
    { signal },
  );
  addEventListener(
    'pointerup',
    () => {
      drag.abort();
      draft.save();
    },
    { signal },
  );
  addEventListener(
    'pointercancel',
    () => {
      drag.abort();
      draft.cancel();
    },
    { signal },
  );
}

export function nudgeNote(note: Note, event: KeyboardEvent) {
  const step = ARROWS[event.key];
  if (!step) return;
  event.preventDefault();
  updateNote(note, position(note.x + step[0], note.y + step[1]));
}

// Show the drags of other users, and share this user's pointer. Neither is stored.
showDrafts(store);
let pointer: Pointer = { name: `${texts.guest} ${Math.ceil(Math.random() * 99)}`, x: 0, y: 0 };
function publish(changes: Partial<Pointer>) {
  pointer = { ...pointer, ...changes };
  store.presence.set(pointer);
}
addEventListener('pointermove', ({ pageX, pageY }) => publish({ x: pageX, y: pageY }));

/** For the property panel, which shows who else is in a field. It must not replace the pointer. */
export const presence = {
  announce: (field: string | null) => publish({ field }),
  field: (state: Tree) => (state as Pointer | null)?.field ?? undefined,
};

// A hot update of this file would add the listeners above a second time.
import.meta.hot?.accept(() => location.reload());

// A new project is at version 1.
if (store.status.version === 1) {
  store.transact((t) =>
    texts.welcome.forEach((text, index) => {
      t.insert('note', {
        id: `welcome-${index}`,
        text,
        color: COLORS[index],
        x: 72 + 264 * index,
        y: 120 + 48 * (index % 2),
      });
    }),
  );
}
