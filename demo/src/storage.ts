/**
 * Stores small texts in the browser. If the browser forbids storage, even accessing it throws; the texts are then kept
 * until the page is closed.
 */

type StorageArea = 'localStorage' | 'sessionStorage';

export function readStored(name: string, area: StorageArea = 'localStorage'): string | null {
  try {
    return window[area].getItem(name);
  } catch {
    return null;
  }
}

export function writeStored(name: string, text: string, area: StorageArea = 'localStorage'): void {
  try {
    window[area].setItem(name, text);
  } catch {
    return;
  }
}

const BROWSER_KEY = 'sharelite demo browser';
/** A random number that all windows of this browser have in common. */
export const BROWSER_ID = readStored(BROWSER_KEY) ?? String(Math.floor(Math.random() * 1e12));
writeStored(BROWSER_KEY, BROWSER_ID);

const REMEMBERED_KEY = 'sharelite demo offline';

/** Answers of the server that the page needs to start offline, by name. */
export const remembered = (): Record<string, unknown> => JSON.parse(readStored(REMEMBERED_KEY) ?? '{}');

export function remember(name: string, value: unknown): void {
  writeStored(REMEMBERED_KEY, JSON.stringify({ ...remembered(), [name]: value }));
}

export const forgetAll = (): void => writeStored(REMEMBERED_KEY, '{}');
