/** Shows where colleagues point and what they have selected, and tells them the same about this user. */
import type { Unsubscribe } from 'sharelite';
import { Vector3 } from 'three';
import type { Editor } from '../site/editor';
import type { Vector } from '../site/rows';
import type { Stage } from './stage';
import { all, listen, on } from './subscriptions';
import { placedAt } from './transforms';

/** Picking in a point cloud takes too long to do for each move of the pointer. */
const PICK_INTERVAL_MS = 80;

export function showColleagues(stage: Stage, { store, people, selection }: Editor): Unsubscribe {
  const topOf = (path: string): Vector | undefined => {
    const row = placedAt(store, path);
    const box = row ? stage.boundsOf([path]) : undefined;
    return box?.getCenter(new Vector3()).setZ(box.max.z);
  };
  return all(
    selection.watch((paths) => people.publish({ selected: paths.at(-1) })),
    stage.eachViewport((viewport) => {
      const layer = viewport.overlay.appendChild(document.createElement('div'));
      const labels = new Map<string, HTMLElement>();
      const update = (): void => {
        const stale = new Set(labels.keys());
        for (const { client, name, color, at, selected } of people.others.get())
          for (const [kind, point] of Object.entries({ pointer: at, selection: selected && topOf(selected) })) {
            if (!point) continue;
            const key = `${kind} ${client}`;
            if (!stale.delete(key)) labels.set(key, layer.appendChild(document.createElement('span')));
            const label = Object.assign(labels.get(key)!, { className: `colleague-${kind}`, textContent: name });
            label.style.setProperty('--color', color);
            viewport.pin(label, point);
          }
        for (const key of stale) {
          labels.get(key)!.remove();
          labels.delete(key);
        }
      };
      let latest: PointerEvent | undefined;
      let timer: ReturnType<typeof setTimeout> | undefined;
      const point = (event: PointerEvent | undefined): void => {
        latest = event;
        if (people.others.get().length === 0) return;
        timer ??= setTimeout(() => {
          timer = undefined;
          people.publish({ at: latest && viewport.pick(latest)?.point });
        }, PICK_INTERVAL_MS);
      };
      return all(
        people.others.watch(update),
        listen(viewport.onDraw, update),
        on(viewport.element, 'pointermove', point),
        on(viewport.element, 'pointerleave', ({ target }) => target === viewport.element && point(undefined)),
        () => clearTimeout(timer),
        () => layer.remove(),
      );
    }),
  );
}
