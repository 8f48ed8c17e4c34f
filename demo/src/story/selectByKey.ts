import type { Editor } from '../site/editor';

/** Lets Enter and Space select the buttons with a `data-path`, also with Shift. The viewport handles the pointer. */
export function selectByKey(container: HTMLElement, { selection }: Editor): void {
  container.addEventListener('keydown', (event) => {
    const { path } = (event.target as HTMLElement).dataset;
    if (!path || !['Enter', ' '].includes(event.key)) return;
    event.preventDefault();
    const list = path.slice(0, path.lastIndexOf('/') + 1);
    const kept = event.shiftKey ? selection.get().filter((each) => each.startsWith(list)) : [];
    selection.set(kept.includes(path) ? kept.filter((each) => each !== path) : [...kept, path]);
  });
}
