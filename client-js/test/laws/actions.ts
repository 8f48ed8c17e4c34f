/** Every kind of edit that the author, Ann, can make. Each is one undo step. Her values begin with `ann`. */
import { createAssets } from '../../src/assets/index.js';
import { move, type Draft, type Store, type Transaction, type Tree, type UndoManager } from '../../src/index.js';
import { openText } from '../../src/text/index.js';
import type { Facts } from './facts.js';

export interface Action {
  /** What the author wants, without cascades. */
  means: Facts;
  /** Whether it also applies to a row that a colleague has inserted meanwhile. */
  merges?: boolean;
  start(store: Store, undo: UndoManager): unknown;
  /** Ends a gesture with the draft that `start` has opened. The disturbance may arrive in between. */
  finish?(draft: Draft): void;
}

/** With a name, it survives closing the page. */
const openDraft = (store: Store): Draft => store.draft([], { name: 'gesture' });

const transaction = (means: Facts, edit: (t: Transaction, store: Store) => unknown): Action => ({
  means,
  start: (store) => store.transact((t) => void edit(t, store)),
});
const savedDraft = (means: Facts, edit: (t: Transaction, store: Store) => unknown): Action => ({
  means,
  start: (store) => openDraft(store).transact((t) => void edit(t, store)),
  finish: (draft) => draft.save(),
});

/** Appends a word in two keystrokes. */
export function type(store: Store, path: string, word: string, draft?: Draft): void {
  const text = openText(store, path, { draft });
  for (const letters of [` ${word.slice(0, 3)}`, word.slice(3)]) text.set(text.value + letters);
}

const moveCheck = (t: Transaction, store: Store): unknown =>
  move(store, t, 'element/wall/checks/fire', { list: 'element/door/checks' });

export const ACTIONS: Record<string, Action> = {
  'set a property': transaction({ 'wall.name': 'annName' }, (t) => t.set('element/wall/name', 'annName')),
  'clear a property': transaction({ 'wall.color': undefined }, (t) => t.set('element/wall/color', null)),
  'set a nested property': transaction({ 'fire.label': 'annLabel' }, (t) =>
    t.set('element/wall/checks/fire', { label: 'annLabel' }),
  ),
  'fire a trigger': transaction({ 'wall.area': 31 }, (t) => t.set('element/wall/area', 31)),
  'update with SQL': transaction({ 'wall.color': 'annwall', 'door.color': 'anndoor' }, (t) =>
    t.sql("UPDATE element SET color = 'ann' || id WHERE storey = 1"),
  ),
  'insert a row': transaction(
    {
      stair: 'element',
      'stair.rank': 'a4',
      'stair.storey': 1,
      'stair.name': 'annName',
      'stair.area': 7,
      rail: 'stair',
    },
    (t) =>
      t.insert('element', { id: 'stair', rank: 'a4', storey: 1, name: 'annName', area: 7, checks: [{ id: 'rail' }] }),
  ),
  upsert: {
    means: { stair: 'element', 'stair.rank': 'a4', 'stair.storey': 1, 'stair.name': 'annName' },
    merges: true,
    start: (store) => store.upsert('element/stair', { rank: 'a4', storey: 1, name: 'annName' }),
  },
  'insert a child': transaction({ damp: 'wall', 'damp.label': 'annLabel' }, (t) =>
    t.insert('element/wall/checks', { id: 'damp', label: 'annLabel' }),
  ),
  'insert a reference': transaction({ idea: 'comment', 'idea.body': 'annBody', 'idea.about': 'wall' }, (t) =>
    t.insert('comment', { id: 'idea', body: 'annBody', about: 'wall' }),
  ),
  'change a reference': transaction({ 'question.about': 'door' }, (t) => t.set('comment/question/about', 'door')),
  'delete a row': transaction({ door: undefined }, (t) => t.delete('element/door')),
  'delete with cascades': transaction({ wall: undefined }, (t) => t.delete('element/wall')),
  'delete with SQL': transaction({ wall: undefined }, (t) => t.sql("DELETE FROM element WHERE id = 'wall'")),
  'delete a child in a draft': savedDraft({ fire: undefined }, (t) => t.delete('element/wall/checks/fire')),
  'delete a child': transaction({ fire: undefined }, (t) => t.delete('element/wall/checks/fire')),
  'replace a list': transaction({ sound: undefined, damp: 'wall', 'damp.label': 'annLabel' }, (t) =>
    t.set('element/wall/checks', [t.get('element/wall/checks/fire') as Tree, { id: 'damp', label: 'annLabel' }]),
  ),
  reorder: transaction({ 'door.rank': 'first' }, (t, store) => move(store, t, 'element/door', { at: 0 })),
  'move to another list': transaction({ fire: 'door' }, moveCheck),
  'move and edit': transaction({ fire: 'door', 'fire.label': 'annLabel' }, (t, store) => {
    moveCheck(t, store);
    t.set('element/door/checks/fire/label', 'annLabel');
  }),
  'move in a draft': savedDraft({ fire: 'door' }, moveCheck),
  'delete in a draft': savedDraft({ wall: undefined }, (t) => t.delete('element/wall')),
  'save a dialog': savedDraft({ 'wall.name': 'annName', 'door.color': 'annColor' }, (t) => {
    t.set('element/wall/name', 'annName');
    t.set('element/door/color', 'annColor');
  }),
  drag: {
    means: { 'wall.color': 'annEnd' },
    start: (store) => openDraft(store).set('element/wall', { color: 'annStart' }),
    finish: (draft) => {
      draft.set('element/wall', { color: 'annEnd' });
      draft.save();
    },
  },
  'group mutations': {
    means: { damp: 'wall', 'damp.label': 'annLabel', 'door.name': 'annName', sound: undefined },
    start: (store, undo) => {
      const endGroup = undo.group();
      store.transact((t) => void t.insert('element/wall/checks', { id: 'damp' }));
      store.set('element/wall/checks/damp/label', 'annLabel');
      store.set('element/door/name', 'annName');
      store.transact((t) => t.delete('element/wall/checks/sound'));
      endGroup();
    },
  },
  'type plain text': {
    means: { 'wall.report.annWord': 1 },
    start: (store) => type(store, 'element/wall/report', 'annWord'),
  },
  'type rich text': {
    means: { 'wall.story.annWord': 1 },
    start: (store) => type(store, 'element/wall/story', 'annWord'),
  },
  'erase a word': {
    means: { 'wall.report.looks': undefined },
    start: (store) => {
      const text = openText(store, 'element/wall/report');
      text.set(text.value.replace('looks ', ''));
    },
  },
  'type in a child': {
    means: { 'fire.remark.annWord': 1 },
    start: (store) => type(store, 'element/wall/checks/fire/remark', 'annWord'),
  },
  'type in a draft': {
    means: { 'wall.report.annWord': 1 },
    start: (store) => type(store, 'element/wall/report', 'annWord', openDraft(store)),
    finish: (draft) => draft.save(),
  },
  'attach a file': {
    means: { 'wall.photo': 'annPhoto' },
    start: async (store) => {
      const asset = await createAssets(store).add(new Blob(['pixels']), { name: 'annPhoto' });
      store.set('element/wall/photo', asset.ref());
    },
  },
};

/** What the author does after the action. */
export const ENDINGS = { plain: [], undo: ['undo'], redo: ['undo', 'redo'] } as const;
