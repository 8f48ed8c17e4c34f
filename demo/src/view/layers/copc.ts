/** Presents the octree of a COPC file (https://copc.io) to 3d-tiles-renderer as a tileset. */
import type { TilesRenderer } from '3d-tiles-renderer/three';
import { Bounds, Copc, type Hierarchy, Key } from 'copc';
import { Box3, BufferAttribute, BufferGeometry, Points } from 'three';
import type { Chunk, Decoded } from './copcWorker';
import type { LayerFiles } from './layerFiles';

interface CopcTile {
  key: string;
  children: CopcTile[];
  [property: string]: unknown;
}

export class CopcPlugin {
  readonly priority = -1;
  readonly bounds: Box3;
  private tiles!: TilesRenderer & { preprocessTileset(tileset: object, url: string): void };
  private readonly hierarchy: Hierarchy.Subtree = { nodes: {}, pages: {} };
  private readonly worker = new Worker(new URL('./copcWorker.ts', import.meta.url), { type: 'module' });
  /** Ends all decoding. The renderer's queue is shared by all layers, so a closed one must not keep its places there. */
  private readonly stopped: Promise<Error>;

  static async open(files: LayerFiles): Promise<CopcPlugin> {
    return new CopcPlugin(files, await Copc.create(files.range));
  }

  private constructor(
    private readonly files: LayerFiles,
    private readonly copc: Copc,
  ) {
    this.bounds = new Box3().setFromArray([...copc.header.min, ...copc.header.max]);
    this.hierarchy.pages['0-0-0-0'] = copc.info.rootHierarchyPage;
    this.stopped = new Promise((resolve) => {
      this.worker.onerror = ({ message }) => resolve(new Error(message ?? 'The LAZ decoder could not be loaded.'));
      files.signal.addEventListener('abort', () => resolve(files.signal.reason));
    });
  }

  init(tiles: TilesRenderer): void {
    this.tiles = tiles as typeof this.tiles;
  }

  async loadRootTileset(): Promise<object> {
    const tileset = { asset: { version: '1.0' }, root: this.tileAt(Key.create(0, 0, 0, 0)) };
    this.tiles.preprocessTileset(tileset, this.files.url);
    return tileset;
  }

  /** Nodes are read in `parseToMesh`, whose short queue keeps downloads from running ahead of the decoder. */
  async fetchData(): Promise<ArrayBuffer> {
    return new ArrayBuffer(4);
  }

  async parseToMesh(_: ArrayBuffer, tile: CopcTile): Promise<Points> {
    const { nodes, pages } = this.hierarchy;
    const page = pages[tile.key];
    if (page && !nodes[tile.key]) {
      const subtree = await Copc.loadHierarchyPage(this.files.range, page);
      Object.assign(nodes, subtree.nodes);
      Object.assign(pages, subtree.pages);
    }
    const key = Key.parse(tile.key);
    const node = nodes[tile.key]!;
    // Relative to the middle of the node, large projected coordinates fit into single precision.
    const origin = Bounds.mid(Bounds.stepTo(this.copc.info.cube, key));
    const bytes = await Copc.loadCompressedPointDataBuffer(this.files.range, node);
    const { positions, colors } = await this.decode({
      bytes,
      header: this.copc.header,
      count: node.pointCount,
      origin,
    });
    const geometry = new BufferGeometry().setAttribute('position', new BufferAttribute(positions, 3));
    if (colors) geometry.setAttribute('color', new BufferAttribute(colors, 3, true));
    if (tile.children.length === 0) {
      const keys = Array.from({ length: 8 }, (_, at) => Key.step(key, [at & 1, (at >> 1) & 1, at >> 2] as never));
      const present = keys.filter((each) => nodes[Key.toString(each)] ?? pages[Key.toString(each)]);
      tile.children.push(...present.map((each) => this.tileAt(each)));
    }
    const points = new Points(geometry);
    points.position.fromArray(origin);
    return points;
  }

  dispose(): void {
    this.worker.terminate();
  }

  private tileAt(key: Key): CopcTile {
    const cube = new Box3().setFromArray(Bounds.stepTo(this.copc.info.cube, key));
    const { min, max } = cube.intersectsBox(this.bounds) ? cube.intersect(this.bounds).expandByScalar(0.01) : cube;
    const [x, y, z] = max.clone().sub(min).divideScalar(2);
    return {
      key: Key.toString(key),
      refine: 'ADD',
      geometricError: this.copc.info.spacing / 2 ** key[0],
      boundingVolume: { box: [...min.lerp(max, 0.5), x, 0, 0, 0, y, 0, 0, 0, z] },
      content: { uri: `${Key.toString(key)}.copc` },
      children: [],
    };
  }

  private async decode(chunk: Chunk): Promise<Decoded> {
    const { port1, port2 } = new MessageChannel();
    this.worker.postMessage(chunk, [port2, chunk.bytes.buffer]);
    const answer = new Promise<Decoded | Error>((resolve) => {
      port1.onmessage = ({ data }) => resolve(data);
    });
    const result = await Promise.race([answer, this.stopped]);
    port1.close();
    if (result instanceof Error) throw result;
    return result;
  }
}
