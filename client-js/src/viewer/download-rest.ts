/** Loads the missing parts of a snapshot, assembles the whole file and verifies it. */
import { StoreError } from '../errors.js';
import { snapshotHashAsync } from './snapshot-hash.js';
import { missingSpans } from './missing-ranges.js';
import { TRANSIENT_CODES, type RangeResponse, type Piece, type Span } from './verify-responses.js';
import type { Download, SnapshotReader } from './snapshot-reader.js';

/**
 * Sends an asynchronous request. Bodies larger than `maxBytes` are cut off. Rejects with StoreError `unreachable` or
 * `no_ranges`.
 */
export type AsyncTransport = (url: string, headers: Record<string, string>, maxBytes: number) => Promise<RangeResponse>;

const MAX_ATTEMPTS = 3;

/** Loads the first part. Detects servers that ignore Range while the download can still be cancelled. */
export async function fetchFirstSpan(reader: SnapshotReader, request: AsyncTransport): Promise<void> {
  const span = reader.first;
  if (!reader.has(span))
    reader.store(await fetchSpan(reader, request, span, Math.max(reader.maxDownloadBytes, span.to)));
}

/** `progress` gets the number of loaded bytes and the total. Rejects with StoreError. */
export async function downloadFile(
  reader: SnapshotReader,
  request: AsyncTransport,
  progress: (bytes: number) => void,
): Promise<Uint8Array<ArrayBuffer>> {
  const { snapshot } = reader;
  const download = reader.interruptedDownload ?? startDownload(reader);
  reader.interruptedDownload = undefined;
  try {
    await fill(download, reader, request, progress);
  } catch (error) {
    if (error instanceof StoreError && error.code === 'forbidden') reader.interruptedDownload = download;
    throw error;
  }
  const { file } = download;
  if ((await snapshotHashAsync(file)) === snapshot.hash) return file;
  reader.clear();
  throw new StoreError(
    'replaced',
    `the downloaded file does not match the hash of version ${snapshot.version}; call refresh() for a newer snapshot`,
  );
}

function startDownload(reader: SnapshotReader): Download {
  if (reader.file !== undefined) return { file: new Uint8Array(reader.file), missing: [] };
  const file = new Uint8Array(reader.size);
  const cached = [...reader.blocks.entries()];
  for (const [number, bytes] of cached) file.set(bytes, number * reader.blockSize);
  const numbers = cached.map(([number]) => number);
  return { file, missing: missingSpans(file.length, reader.blockSize, numbers) };
}

async function fill(
  { file, missing }: Download,
  reader: SnapshotReader,
  request: AsyncTransport,
  progress: (bytes: number) => void,
): Promise<void> {
  let remaining = missing.reduce((sum, { from, to }) => sum + to - from, 0);
  for (const span of [...missing]) {
    progress(file.length - remaining);
    const { from, bytes } = await fetchSpan(reader, request, span, reader.snapshot.size);
    file.set(bytes, from);
    missing.shift();
    if (bytes.length === file.length) break;
    remaining -= bytes.length;
  }
  progress(file.length);
}

async function fetchSpan(
  reader: SnapshotReader,
  request: AsyncTransport,
  span: Span,
  maxBytes: number,
): Promise<Piece> {
  for (let remaining = MAX_ATTEMPTS; ; ) {
    try {
      const response = await request(reader.url, reader.responses.headers(span), maxBytes);
      reader.total.count(response.body.length);
      return reader.responses.accept(span, response);
    } catch (error) {
      if (--remaining === 0 || !(error instanceof StoreError && TRANSIENT_CODES.has(error.code))) throw error;
    }
  }
}
