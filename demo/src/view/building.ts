/** The elements of the building, as instances of one box. */
import { pathTo, type Unsubscribe } from 'sharelite';
import {
  Box3,
  BoxGeometry,
  Color,
  DoubleSide,
  FrontSide,
  Group,
  InstancedMesh,
  type Material,
  Matrix4,
  MeshBasicMaterial,
  MeshLambertMaterial,
  Vector3,
} from 'three';
import type { Editor } from '../site/editor';
import type { Element } from '../site/rows';
import { theme } from '../theme';
import { bindRows } from './bindRows';
import { type Extension, extend } from './shaders';
import type { Stage } from './stage';
import { all, listen } from './subscriptions';
import { matrixOf } from './transforms';

type Finish = 'solid' | 'glass' | 'ghost';

export const STATUS_COLORS = { planned: '#8fb8e8', started: '#f5b544', built: '#62bd94', defect: '#f0475a' };
const MATERIAL_COLORS = { slab: '#ecebe6', column: '#ecebe6', core: '#b4b3b0', wall: '#d9ab88', window: '#5fa3c9' };
const GHOST_COLORS = { dark: '#8cc2ff', light: '#3d7fd1' };
export const SELECTED_COLOR = '#19d3c0';
export const UNIT_BOX = new Box3().setFromCenterAndSize(new Vector3(), new Vector3(1, 1, 1));

/** Draws the edges of a box from the distance to them in pixels. `shade` can use `edge`, from 0 to 1. */
const edges = (name: Finish, shade: string): Extension => ({
  name,
  vertex: {
    common: 'varying vec3 vBox;',
    // A gap of a centimetre keeps the faces of neighbours from flickering through each other.
    begin_vertex: `
      vBox = position;
      vec3 sides = vec3(length(instanceMatrix[0].xyz), length(instanceMatrix[1].xyz), length(instanceMatrix[2].xyz));
      transformed *= max(1.0 - 0.01 / sides, 0.5);`,
  },
  fragment: {
    common: 'varying vec3 vBox;',
    opaque_fragment: `
      vec3 pixels = (0.5 - abs(vBox)) / max(fwidth(vBox), 1e-6) + step(0.49999, abs(vBox)) * step(fwidth(vBox), vec3(1e-6)) * 1e3;
      float edge = 1.0 - smoothstep(0.2, 1.1, min(pixels.x, min(pixels.y, pixels.z)));
      ${shade}`,
  },
});

export function showBuilding(stage: Stage, { store, selection }: Editor): Unsubscribe {
  const { clipping } = stage;
  const geometry = new BoxGeometry();
  const translucent = { transparent: true, depthWrite: false };
  const materials: Record<Finish, Material> = {
    // Back faces show only where a box is cut open, and stand for the surface of the cut.
    solid: extend(
      new MeshLambertMaterial(),
      clipping.extension,
      edges(
        'solid',
        'gl_FragColor.rgb = gl_FrontFacing ? gl_FragColor.rgb * (1.0 - 0.3 * edge) : vec3(0.5, 0.06, 0.04);',
      ),
    ),
    glass: extend(
      new MeshLambertMaterial(translucent),
      clipping.extension,
      edges(
        'glass',
        'gl_FragColor = mix(vec4(gl_FragColor.rgb * (1.0 + vBox.z), 0.62), vec4(0.03, 0.05, 0.07, 0.9), edge);',
      ),
    ),
    ghost: extend(
      new MeshBasicMaterial(translucent),
      clipping.extension,
      edges('ghost', 'gl_FragColor.a = mix(0.04, 0.5, edge);'),
    ),
  };
  const group = new Group();
  const elements = new Map<string, { row: Element; matrix: Matrix4 }>();
  const meshes = new Map<Finish, InstancedMesh>();
  let isStale = true;
  const changed = (): void => {
    isStale = true;
    stage.invalidateShadows();
  };

  const shown = (): [string, { row: Element; matrix: Matrix4 }][] => {
    const storeys = (store.get('storey') ?? []).filter((storey) => stage.shows(pathTo('storey', storey.id), storey));
    const ids = new Set(storeys.map(({ id }) => id));
    return [...elements].filter(([, { row }]) => ids.has(row.storey));
  };

  const meshFor = (finish: Finish): InstancedMesh => {
    const old = meshes.get(finish);
    if (old && old.instanceMatrix.count >= elements.size) return old;
    old?.removeFromParent().dispose();
    const mesh = new InstancedMesh(geometry, materials[finish], elements.size * 2 + 1);
    mesh.setColorAt(0, new Color());
    Object.assign(mesh, { castShadow: finish === 'solid', receiveShadow: true, renderOrder: +(finish === 'ghost') });
    mesh.customDepthMaterial = clipping.depthMaterial;
    meshes.set(finish, mesh);
    group.add(mesh);
    return mesh;
  };

  const fill = (): void => {
    materials.solid.side = clipping.count.get() > 0 ? DoubleSide : FrontSide;
    if (!isStale) return;
    isStale = false;
    const isByStatus = (stage.colorBy.get() ?? store.get('site/colorBy')) === 'status';
    const selected = new Set(selection.get());
    const visible = shown();
    for (const finish of ['solid', 'glass', 'ghost'] as const) {
      const mesh = meshFor(finish);
      const members = visible.filter(([, { row }]) => finishOf(row) === finish);
      for (const [index, [path, { row, matrix }]] of members.entries()) {
        const color = new Color(colorOf(row, isByStatus));
        mesh.setMatrixAt(index, matrix);
        mesh.setColorAt(index, selected.has(path) ? color.lerp(new Color(SELECTED_COLOR), 0.6) : color);
      }
      mesh.count = members.length;
      mesh.userData.paths = members.map(([path]) => path);
      mesh.instanceMatrix.needsUpdate = mesh.instanceColor!.needsUpdate = true;
      mesh.computeBoundingSphere();
    }
  };

  const boundsOf = (members: Iterable<[string, { matrix: Matrix4 }]>): Box3 =>
    [...members].reduce((box, [, { matrix }]) => box.union(UNIT_BOX.clone().applyMatrix4(matrix)), new Box3());
  stage.bounds.set('element', (path) => (path === 'element' ? boundsOf(shown()) : undefined));
  stage.bounds.set('storey', (path) =>
    boundsOf([...elements].filter(([, { row }]) => pathTo('storey', row.storey) === path)),
  );
  stage.probes.element = (path: string) => {
    const [finish, mesh] = [...meshes].find(([, { userData }]) => userData.paths.includes(path)) ?? [];
    if (!mesh) return null;
    const index = mesh.userData.paths.indexOf(path);
    const position = new Vector3().setFromMatrixPosition(mesh.getMatrixAt(index, new Matrix4()));
    return { finish, position: position.toArray(), color: `#${mesh.getColorAt(index, new Color()).getHexString()}` };
  };

  stage.scene.add(group);
  return all(
    bindRows(store, 'element', (path) => ({
      update(row) {
        elements.set(path, { row, matrix: matrixOf(row) });
        changed();
      },
      dispose() {
        elements.delete(path);
        changed();
      },
    })),
    store.subscribe('storey', changed),
    store.subscribe('site/colorBy', changed),
    ...[stage.staging, stage.colorBy, theme].map((cell) => cell.watch(changed)),
    selection.watch(() => {
      isStale = true;
      stage.invalidate();
    }),
    listen(stage.beforeDraw, fill),
    () => {
      group.removeFromParent();
      for (const each of [geometry, ...Object.values(materials), ...meshes.values()]) each.dispose();
    },
  );
}

function finishOf({ kind, status }: Element): Finish {
  if (status === 'planned') return 'ghost';
  return kind === 'window' && status !== 'defect' ? 'glass' : 'solid';
}

function colorOf({ kind, status }: Element, isByStatus: boolean): string {
  if (isByStatus || status === 'defect') return STATUS_COLORS[status];
  return status === 'planned' ? GHOST_COLORS[theme.get()] : MATERIAL_COLORS[kind];
}
