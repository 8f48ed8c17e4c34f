/** A marker for each panorama. A click enters it. */
import type { Unsubscribe } from 'sharelite';
import { language, t } from '../../language';
import type { Editor } from '../../site/editor';
import { type Layer, nameOf } from '../../site/rows';
import { bindRows } from '../bindRows';
import type { Stage } from '../stage';
import { all, listen } from '../subscriptions';

export function showPanoramas(stage: Stage, { store }: Editor): Unsubscribe {
  return stage.eachViewport((viewport) =>
    bindRows(store, 'layer', (path) => {
      const marker = Object.assign(document.createElement('button'), { className: 'panorama-marker' });
      marker.onclick = () => stage.panorama.set(path);
      viewport.overlay.append(marker);
      let layer: Layer;
      const place = (): void => {
        viewport.pin(marker, layer.kind === 'panorama' && stage.shows(path, layer) ? layer.position : undefined);
      };
      const name = (): void => {
        marker.title = marker.ariaLabel = t('Enter the panorama “{name}”', { name: nameOf(layer) });
      };
      return {
        update(row) {
          layer = row;
          name();
          place();
        },
        dispose: all(listen(viewport.onDraw, place), language.watch(name), () => marker.remove()),
      };
    }),
  );
}
