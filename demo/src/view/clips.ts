/** Applies the clipping boxes, and places a new one with the tool `clip`. */
import { newId, type Unsubscribe } from 'sharelite';
import { Vector3 } from 'three';
import { CHINESE } from '../chinese';
import type { Editor } from '../site/editor';
import { all, listen } from './subscriptions';
import type { Stage } from './stage';
import { rounded } from './transforms';

export function showClips(stage: Stage, { store, editing, selection, tool }: Editor): Unsubscribe {
  const update = (): void => {
    const staging = stage.staging.get();
    const clips = store.get('clip') ?? [];
    stage.clipping.set(clips.filter(({ id, enabled }) => (staging ? id === staging.clip : enabled)));
    stage.invalidateShadows();
  };
  update();
  stage.probes.isClipped = (x: number, y: number, z: number) => stage.clipping.hides(new Vector3(x, y, z));
  return all(
    store.subscribe('clip', update),
    stage.staging.watch(update),
    stage.eachViewport((viewport) =>
      listen(viewport.onClick, (event) => {
        const hit = tool.get() === 'clip' && viewport.pick(event);
        if (!hit) return;
        const number = (store.get('clip')?.length ?? 0) + 1;
        const side = Math.ceil(stage.viewports.get()[0]!.controls.distance / 8);
        let path = '';
        const isPlaced = editing.transact((transaction) => {
          path = transaction.insert('clip', {
            id: newId(),
            name: `Clipping box ${number}`,
            chineseName: `${CHINESE['Clipping box']} ${number}`,
            keep: 'outside',
            position: rounded(hit.point, 2),
            size: { x: side, y: side, z: side },
          });
        });
        tool.set('select');
        if (isPlaced) selection.set([path]);
      }),
    ),
  );
}
