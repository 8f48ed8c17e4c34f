/** Decompresses the nodes of a COPC file, away from the page's thread. */
import { Las } from 'copc';
import wasmUrl from 'laz-perf/lib/web/laz-perf.wasm?url';

export interface Chunk {
  bytes: Uint8Array;
  header: Las.Header;
  count: number;
  origin: [number, number, number];
}

/** `positions` are relative to the origin. `colors` are linear. */
export interface Decoded {
  positions: Float32Array;
  colors: Uint16Array | undefined;
}

const lazPerf = Las.PointData.createLazPerf({ locateFile: () => wasmUrl });

async function decode({ bytes, header, count, origin }: Chunk): Promise<Decoded> {
  if (count === 0) return { positions: new Float32Array(), colors: undefined };
  const records = await Las.PointData.decompressChunk(bytes, { ...header, pointCount: count }, await lazPerf);
  const view = Las.View.create(records, header);
  const read = (dimensions: string[], convert: (value: number, axis: number) => number): Float32Array => {
    const getters = dimensions.map(view.getter);
    return new Float32Array(count * 3).map((_, at) => convert(getters[at % 3]!(Math.floor(at / 3)), at % 3));
  };
  const positions = read(['X', 'Y', 'Z'], (value, axis) => value - origin[axis]!);
  const channels = view.dimensions.Red ? read(['Red', 'Green', 'Blue'], (value) => value) : new Float32Array();
  const brightest = channels.reduce((a, b) => Math.max(a, b), 0);
  // The standard asks for 16 bits, but many files have 8.
  const white = brightest > 255 ? 65_535 : 255;
  const colors = brightest ? new Uint16Array(channels.map((value) => (value / white) ** 2.2 * 65_535)) : undefined;
  return { positions, colors };
}

self.onmessage = async ({ data, ports: [port] }: MessageEvent<Chunk>) => {
  port!.postMessage(await decode(data).catch((error) => new Error(`LAZ: ${error}`)));
};
