/**
 * Stores small texts in the browser. If the browser forbids storage, even accessing it throws; the texts are then kept
 * until the page is closed.
 */

type Place = 'localStorage' | 'sessionStorage';

export function remembered(name: string, place: Place = 'localStorage'): string | null {
  try { return window[place].getItem(name); } catch { return null; }
}

export function remember(name: string, text: string, place: Place = 'localStorage'): void {
  try { window[place].setItem(name, text); } catch { return; }
}

const BROWSER_KEY = 'sharelite demo browser';
/** A random number that all windows of this browser have in common. */
export const BROWSER = remembered(BROWSER_KEY) ?? String(Math.floor(Math.random() * 1e12));
remember(BROWSER_KEY, BROWSER);
