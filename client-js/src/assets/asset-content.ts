/** The bytes of an asset on this device. They stay in a Blob, and only single pieces are read into memory. */
import { StoreError } from '../errors.js';

export const PIECE_BYTES = 4 * 2 ** 20;

/** Sorted by path. */
export type FileSizes = readonly (readonly [path: string, size: number])[];

export interface HashedAsset {
  id: string;
  manifest: string;
  content: AssetContent;
}

export class AssetContent {
  readonly paths: readonly string[];
  readonly size: number;
  private readonly spans = new Map<string, [start: number, end: number]>();

  /** `bytes`: the joined files. */
  constructor(
    readonly files: FileSizes,
    readonly bytes: Blob,
  ) {
    let end = 0;
    for (const [path, size] of files) {
      this.spans.set(path, [end, end + size]);
      end += size;
    }
    this.paths = [...this.spans.keys()];
    this.size = end;
  }

  file(path: string, type?: string): Blob | undefined {
    const span = this.spans.get(path);
    return span && this.bytes.slice(...span, type);
  }

  pieceSize(number: number): number {
    return Math.min(PIECE_BYTES, this.size - number * PIECE_BYTES);
  }

  /** Rejects with StoreError `unreadable_file`: browsers refuse to read a file that has changed since it was chosen. */
  async piece(number: number): Promise<Uint8Array<ArrayBuffer>> {
    const start = number * PIECE_BYTES;
    const end = start + this.pieceSize(number);
    const piece = await this.read(start, end);
    if (piece !== undefined) return piece;
    const candidates = [...this.spans].filter(([, [from, to]]) => from < end && to > start);
    for (const [path, [from, to]] of candidates)
      if ((await this.read(Math.max(from, start), Math.min(to, end))) === undefined) throw unreadableFile(path);
    throw unreadableFile(candidates[0]![0]);
  }

  private async read(start: number, end: number): Promise<Uint8Array<ArrayBuffer> | undefined> {
    try {
      const buffer = await this.bytes.slice(start, end).arrayBuffer();
      return buffer.byteLength === end - start ? new Uint8Array(buffer) : undefined;
    } catch {
      // NotReadableError or NotFoundError, neither of which names the file.
      return undefined;
    }
  }
}

export function unreadableFile(path: string): StoreError {
  return new StoreError('unreadable_file', `the file ${path} was changed or removed, or cannot be read; add it again`);
}
