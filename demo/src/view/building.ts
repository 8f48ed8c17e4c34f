/** The elements of the building. */
import type { Unsubscribe } from 'sharelite';
import { BoxGeometry, HemisphereLight, Mesh, MeshLambertMaterial, PlaneGeometry } from 'three';
import type { Editor } from '../site/editor';
import { bindRows } from './bindRows';
import type { Stage } from './stage';

export function showBuilding(stage: Stage, { store }: Editor): Unsubscribe {
  const box = new BoxGeometry();
  const material = new MeshLambertMaterial();
  const ground = new Mesh(new PlaneGeometry(300, 300), new MeshLambertMaterial({ color: '#5d7a55' }));
  stage.scene.add(new HemisphereLight('#ffffff', '#333333', 2), ground);
  return bindRows(store, 'element', (path) => {
    const mesh = new Mesh(box, material);
    mesh.userData.path = path;
    stage.scene.add(mesh);
    return {
      update({ position, size }) {
        mesh.position.copy(position);
        mesh.scale.copy(size);
        stage.invalidate();
      },
      dispose() {
        mesh.removeFromParent();
        stage.invalidate();
      },
    };
  });
}
