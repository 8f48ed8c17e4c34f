/** Opens the file of each layer, and keeps it where its row says. */
import type { Unsubscribe } from 'sharelite';
import { Box3, Group, type Mesh, type Object3D } from 'three';
import { messageOf } from '../../app/Toasts';
import type { Editor } from '../../site/editor';
import type { Layer } from '../../site/rows';
import { bindRows, type RowView } from '../bindRows';
import type { Load, Stage } from '../stage';
import { all } from '../subscriptions';
import { matrixOf } from '../transforms';
import { LayerFiles } from './layerFiles';

/** An open file. `bounds` are in the coordinates of the layer. */
export interface Content {
  object: Object3D;
  bounds: Box3;
  /** It requests its parts in the next frame, and reports their progress. */
  isStreamed?: boolean;
  /** Applies the look that the row asks for. */
  update(layer: Layer): void;
  dispose(): void;
}

/** `report`: tells how the loading goes; undefined when it is complete. */
export type Opener = (stage: Stage, files: LayerFiles, report: (load: Load | undefined) => void) => Promise<Content>;

/** The loaders are large, so the building shows before they arrive. */
const OPENERS = {
  mesh: async () => (await import('./mesh')).openMesh,
  points: async () => (await import('./tiles')).openTiles,
  tiles: async () => (await import('./tiles')).openTiles,
};

export function showLayers(stage: Stage, editor: Editor): Unsubscribe {
  const views = new Map<string, LayerView>();
  stage.bounds.set('layer', (path) => {
    if (path !== 'layer') return views.get(path)?.bounds();
    const visible = [...views.values()].filter(({ group }) => group.visible);
    return visible.reduce((box, view) => box.union(view.bounds() ?? new Box3()), new Box3());
  });
  stage.probes.layer = (path: string) => views.get(path)?.describe() ?? null;
  return bindRows(editor.store, 'layer', (path) => {
    const view = new LayerView(stage, editor, path, () => views.delete(path));
    views.set(path, view);
    return view;
  });
}

class LayerView implements RowView<Layer> {
  readonly group = new Group();
  private row!: Layer;
  private content: Content | undefined;
  /** Identifies what is open or being opened. */
  private source: string | undefined;
  private close: Unsubscribe = () => {};
  private readonly stop: Unsubscribe;

  constructor(
    private readonly stage: Stage,
    private readonly editor: Editor,
    private readonly path: string,
    onDispose: () => void,
  ) {
    this.group.matrixAutoUpdate = false;
    stage.scene.add(this.group);
    this.stop = all(
      onDispose,
      stage.staging.watch(() => this.update(this.row)),
    );
  }

  update(row: Layer): void {
    this.row = row;
    this.group.visible = this.stage.shows(this.path, row);
    this.group.userData.path = row.locked ? undefined : this.path;
    this.group.matrix.copy(matrixOf(row));
    this.group.updateMatrixWorld(true);
    const source = `${row.kind} ${row.file}`;
    if (source !== this.source && this.group.visible) {
      this.source = source;
      this.close();
      if (row.kind !== 'panorama' && row.file) this.open(row.file, OPENERS[row.kind]);
    }
    this.content?.update(row);
    this.stage.invalidateShadows();
  }

  bounds(): Box3 | undefined {
    return this.content?.bounds.clone().applyMatrix4(this.group.matrix);
  }

  describe(): object {
    const drawn = { vertices: 0, opacity: 0 };
    this.group.traverseVisible((object) => {
      if (!('geometry' in object)) return;
      const { geometry, material } = object as Mesh;
      drawn.vertices += geometry.attributes.position?.count ?? 0;
      drawn.opacity = Math.max(drawn.opacity, ...[material].flat().map(({ opacity }) => opacity));
    });
    const box = this.bounds();
    return { ...drawn, min: box?.min.toArray(), max: box?.max.toArray() };
  }

  dispose(): void {
    this.stop();
    this.close();
    this.group.removeFromParent();
    this.stage.invalidateShadows();
  }

  /** Waits while the file is on its way, and tries again after a failure when it has another URL or the network is back. */
  private open(ref: string, opener: () => Promise<Opener>): void {
    const { assets } = this.editor;
    const files = new LayerFiles(assets, ref);
    let isOpen = false;
    const report = (load: Load | undefined): void => {
      if (!files.signal.aborted) this.report(load);
    };
    const attempt = async (): Promise<void> => {
      if (isOpen) return;
      const { url, loading, progress, error } = assets.status(ref);
      if (!url && error) return report({ state: 'failed', error: new Error(messageOf(error)) });
      report(url || loading ? { state: 'opening', progress: 0 } : { state: 'missing', progress });
      if (!url) return;
      isOpen = true;
      try {
        const content = await (await opener())(this.stage, files, report);
        if (files.signal.aborted) return content.dispose();
        this.content = content;
        this.group.add(content.object);
        content.update(this.row);
        this.stage.invalidateLoaded();
        this.stage.requestFrame();
        if (this.stage.loads.get().get(this.path)?.state === 'opening')
          report(content.isStreamed ? { state: 'streaming', progress: 0 } : undefined);
      } catch (error) {
        isOpen = false;
        report({ state: 'failed', error });
      }
    };
    const unsubscribe = assets.subscribe(ref, attempt);
    addEventListener('online', attempt, { signal: files.signal });
    this.close = () => {
      unsubscribe();
      files.close();
      this.content?.dispose();
      this.content = undefined;
      this.group.clear();
      this.report(undefined);
    };
    void attempt();
  }

  private report(load: Load | undefined): void {
    const loads = new Map(this.stage.loads.get());
    if (load) loads.set(this.path, load);
    else if (!loads.delete(this.path)) return;
    this.stage.loads.set(loads);
  }
}
