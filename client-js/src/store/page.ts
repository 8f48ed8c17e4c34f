/** Calls back when the user hides, leaves or shows the page. Phones may end a hidden page without another event. */
export function onVisibilityChange(fn: () => void): () => void {
  const target = globalThis as Partial<Pick<Window, 'addEventListener' | 'removeEventListener'>>;
  target.addEventListener?.('visibilitychange', fn);
  return () => target.removeEventListener?.('visibilitychange', fn);
}
