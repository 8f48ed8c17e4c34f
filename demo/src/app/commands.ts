/** All commands with their names and shortcuts, used by the keyboard, the search and the help. */
import { Cell } from '../cell';
import { saveFile } from '../saveFile';
import { DARK, LIGHT } from '../scene/theme';
import { authorization, signedIn } from '../signIn';
import type { AppServices } from './context';
import { remove, reportSkipped } from './removing';
import { reasonOf } from './Waiting';
import { otherLanguage, type Words } from './words';

export interface Command {
  name: string;
  /** As displayed, such as `Ctrl+Shift+Z`. On a Mac, Ctrl means the command key. */
  keys?: string;
  /** Also active in text fields. */
  anywhere?: true;
  run: () => void;
}

/** The open dialog. */
export const dialogCell = new Cell<'find' | 'keys' | 'log-out' | undefined>(undefined);

/** Whether the sidebar shows the history instead of the scene's objects. */
export const versionsCell = new Cell(false);

export function commandsOf(app: AppServices, words: Words): Command[] {
  return [
    { name: words.findAnything, keys: 'Ctrl+K', anywhere: true, run: () => dialogCell.set('find') },
    ...(app.history && !app.editing.pastVersion.get() ? editCommands(app, words, app.history) : []),
    ...(app.history
      ? [
          {
            name: words.showVersions,
            keys: 'Ctrl+H',
            anywhere: true as const,
            run: () => versionsCell.set(!versionsCell.get()),
          },
        ]
      : []),
    ...viewCommands(app, words),
    { name: words.keyboard, keys: '?', run: () => dialogCell.set('keys') },
  ];
}

function editCommands(app: AppServices, words: Words, history: NonNullable<AppServices['history']>): Command[] {
  const { world, editing } = app;
  const session: Command[] = editing.session.get()
    ? [
        { name: words.save, keys: 'Ctrl+S', anywhere: true, run: () => editing.save() },
        { name: words.cancel, run: () => editing.cancel() },
      ]
    : [{ name: words.editSession, keys: 'Ctrl+E', run: () => editing.begin() }];
  return [
    { name: words.undo, keys: 'Ctrl+Z', run: () => reportSkipped(app, words, history.undo()) },
    { name: words.redo, keys: 'Ctrl+Shift+Z', run: () => reportSkipped(app, words, history.redo()) },
    { name: words.addHere, run: () => addPlace(app, words) },
    ...session,
    { name: words.removeSelected, keys: 'Delete', run: () => remove(app, words, world.group.all()) },
  ];
}

function viewCommands(app: AppServices, words: Words): Command[] {
  const { world, theme } = app;
  const round = world.round.get();
  const dark = theme.get() === DARK;
  return [
    { name: round ? words.map : words.globe, run: () => world.setRound(!round) },
    { name: words.north, run: () => world.stage.flyTo({ pitch: 0, bearing: 0 }) },
    { name: words.sceneProperties, run: () => world.selected.set('scene') },
    { name: dark ? words.day : words.night, run: () => theme.set(dark ? LIGHT : DARK) },
    { name: words.other, run: otherLanguage },
    { name: words.download, run: () => download(app, words) },
    { name: words.allProjects, run: () => location.assign('../') },
    { name: words.device.logOut, run: () => dialogCell.set('log-out') },
  ];
}

/**
 * Downloads the scene as a SQLite file; the console offers other formats. Links cannot send a token, so the page
 * fetches the file if it has one.
 */
export function download({ store, project, notify }: AppServices, words: Words): void {
  const address = `../v1/projects/${store.project}/export?format=db`;
  if (!signedIn()) return location.assign(address);
  const save = async (): Promise<void> => {
    const response = await fetch(address, { headers: authorization() });
    if (!response.ok) throw new Error(words.files.status(response.status));
    saveFile(await response.blob(), `${project}.db`);
  };
  save().catch((error: unknown) => notify(reasonOf(error, words), 'problem'));
}

/** Adds an annotation in the middle of the view. */
export function addPlace({ world, editing, store }: AppServices, words: Words): void {
  const { lon, lat } = world.stage.camera;
  const id = `${store.status.client.slice(0, 8)}-${Date.now().toString(36)}`;
  const row = {
    id,
    name: words.newPlace,
    position: { lon: Math.round(lon * 1e4) / 1e4, lat: Math.round(lat * 1e4) / 1e4 },
    icon: { shape: 'pin', size: 22, color: '#f4d35e' },
    visibility: { priority: 50 },
  } as const;
  if (
    editing.transact((t) => {
      t.insert('annotation', row);
    })
  )
    world.selected.set(`annotation/${id}`);
}

const KEY_ALIASES: Record<string, string> = { Backspace: 'Delete', 'Ctrl+Y': 'Ctrl+Shift+Z' };

/** The pressed keys in the notation of commands. */
export function keysOf({ key, ctrlKey, metaKey, altKey, shiftKey }: KeyboardEvent): string {
  const letter = /^[a-z]$/i.test(key);
  const pressed = `${ctrlKey || metaKey ? 'Ctrl+' : ''}${altKey ? 'Alt+' : ''}${shiftKey && letter ? 'Shift+' : ''}${letter ? key.toUpperCase() : key}`;
  return KEY_ALIASES[pressed] ?? pressed;
}

const MAC = /Mac|iPhone|iPad/.test(navigator.platform);

export function formatKeys(keys: string): string {
  return MAC ? keys.replace('Ctrl+', '⌘').replace('Shift+', '⇧').replace('Alt+', '⌥') : keys;
}
