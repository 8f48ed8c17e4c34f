/** Reading a snapshot with range requests: what is fetched, what is cached, which responses are accepted. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { loadSqlite3, openFile, sqliteWasm } from '../../src/engine/sqlite-wasm.js';
import { StoreError } from '../../src/errors.js';
import { BlockCache } from '../../src/viewer/block-cache.js';
import { snapshotHash, snapshotHashAsync } from '../../src/viewer/snapshot-hash.js';
import { readSnapshot } from '../../src/viewer/snapshot.js';
import { missingSpans } from '../../src/viewer/missing-ranges.js';
import { SnapshotResponses } from '../../src/viewer/verify-responses.js';
import { SnapshotReader, type ReaderOptions } from '../../src/viewer/snapshot-reader.js';
import { fetchFirstSpan, downloadFile } from '../../src/viewer/download-rest.js';
import { Meter } from '../../src/viewer/traffic.js';
import { FILE_NAME, FILE_SYSTEM, SnapshotFileSystem } from '../../src/viewer/vfs.js';
import { FAULTS, FileHost, hashOf } from '../fake/host.js';

const RUNS = process.env.SHARELITE_LONG ? 5000 : 150;
const KIB = 1024;
const CODES = [
  'unreachable',
  'unavailable',
  'truncated',
  'unreadable',
  'replaced',
  'retired',
  'gone',
  'forbidden',
  'no_ranges',
];

/** Random numbers from a seed. */
function bytes(length: number, seed = 1): Uint8Array {
  const words = new Uint32Array(Math.ceil(length / 4));
  let state = seed | 1;
  for (let at = 0; at < words.length; at++) {
    state ^= state << 13;
    state ^= state >>> 17;
    words[at] = state ^= state << 5;
  }
  return new Uint8Array(words.buffer, 0, length);
}

/** Compares as buffers: element by element, a megabyte takes seconds. */
function expectSame(actual: Uint8Array, expected: Uint8Array): void {
  expect(actual.length).toBe(expected.length);
  expect(Buffer.compare(actual, expected)).toBe(0);
}

function reader(host: FileHost, options: Partial<ReaderOptions> = {}): SnapshotReader {
  return new SnapshotReader(host.snapshot, host.transport, {
    cacheBytes: 1 << 20,
    maxDownloadBytes: 1 << 20,
    etagIsHash: true,
    sameOrigin: true,
    ...options,
  });
}

function read(from: SnapshotReader, offset: number, length: number): Uint8Array {
  const into = new Uint8Array(length);
  return into.subarray(0, from.read(offset, into));
}

/** The results of the reads, without those that failed with an error that viewers handle. */
function tryReads(from: SnapshotReader, ranges: [number, number][]): [offset: number, actual: Uint8Array][] {
  return ranges.flatMap(([at, length]): [number, Uint8Array][] => {
    const offset = Math.floor(at * from.size);
    try {
      return [[offset, read(from, offset, length)]];
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      expect(CODES).toContain(error.code);
      return [];
    }
  });
}

const requestedKib = (host: FileHost): number[] => host.requests.map(({ from, to }) => (to - from) / KIB);
const errorCode = (fn: () => unknown): string | undefined => {
  try {
    fn();
    return undefined;
  } catch (error) {
    return error instanceof StoreError ? error.code : String(error);
  }
};

const snapshots = fc.record({
  pageSize: fc.constantFrom(512, 4096, 16_384),
  pages: fc.integer({ min: 1, max: 40 }),
  seed: fc.integer({ min: 1, max: 1e6 }),
});
const faults = fc.array(fc.option(fc.constantFrom(...FAULTS), { nil: undefined, freq: 2 }), { maxLength: 40 });
const reads = fc.array(fc.tuple(fc.double({ min: 0, max: 1, noNaN: true }), fc.integer({ min: 1, max: 20_000 })), {
  minLength: 1,
  maxLength: 40,
});

describe('a snapshot that is read in parts', () => {
  it('returns correct bytes or an error, regardless of server errors (V1)', () => {
    fc.assert(
      fc.property(
        snapshots,
        faults,
        reads,
        fc.constantFrom(0, 8192, 1 << 20),
        fc.boolean(),
        ({ pageSize, pages, seed }, injected, ranges, cacheBytes, sameOrigin) => {
          const host = new FileHost(bytes(pageSize * pages, seed), pageSize);
          const snapshot = reader(host, { cacheBytes, sameOrigin });
          host.faults = [...injected];
          for (const [offset, actual] of tryReads(snapshot, ranges))
            expectSame(actual, host.file.slice(offset, offset + actual.length));
          host.faults = [];
          expectSame(read(snapshot, 0, host.file.length), host.file);
        },
      ),
      { numRuns: RUNS },
    );
  });

  it('never mixes two files, even if the host has its own ETags (V1)', () => {
    fc.assert(
      fc.property(
        snapshots,
        faults,
        reads,
        fc.constantFrom(0, 8192, 1 << 20),
        ({ pageSize, pages, seed }, injected, ranges, cacheBytes) => {
          const host = new FileHost(bytes(pageSize * pages, seed), pageSize);
          const snapshot = reader(host, { etagIsHash: false, cacheBytes });
          host.faults = [...injected];
          const from =
            (body: Uint8Array) =>
            ([offset, actual]: [number, Uint8Array]): boolean =>
              Buffer.compare(actual, body.slice(offset, offset + actual.length)) === 0;
          const answers = tryReads(snapshot, ranges);
          expect(answers.every(from(host.file)) || answers.every(from(host.older))).toBe(true);
        },
      ),
      { numRuns: RUNS },
    );
  });

  it('does not combine a complete file with parts of an older one (V1)', () => {
    const host = new FileHost(bytes(9 * 4096, 1), 4096);
    const snapshot = reader(host, { etagIsHash: false, cacheBytes: 0 });
    host.faults = ['sends a stale range of the same size', 'ignores Range'];
    expectSame(read(snapshot, 0, 4096), host.older.slice(0, 4096));
    expect(errorCode(() => read(snapshot, 4096, 1))).toBe('replaced');
  });

  it('does not combine parts with a complete file without ETag (V1)', () => {
    const host = new FileHost(bytes(9 * 4096, 1), 4096);
    const pin = new SnapshotResponses(host.snapshot, false, true);
    pin.accept({ from: 0, to: 10 }, { status: 200, header: () => null, body: host.file.slice() });
    const range = (name: string): string => (name === 'etag' ? '"older"' : `bytes 0-9/${host.file.length}`);
    expect(
      errorCode(() => pin.accept({ from: 0, to: 10 }, { status: 206, header: range, body: host.older.slice(0, 10) })),
    ).toBe('replaced');
  });

  it.each(FAULTS.filter((fault) => !['ignores Range', 'weakens the ETag'].includes(fault)))(
    'reports a server that %s (V1)',
    (fault) => {
      const host = new FileHost(bytes(400_000 & ~4095));
      const snapshot = reader(host);
      read(snapshot, 0, 100);
      host.permanentFault = fault;
      expect(CODES).toContain(errorCode(() => read(snapshot, 300_000, 100)));
      host.permanentFault = undefined;
      expectSame(read(snapshot, 300_000, 100), host.file.slice(300_000, 300_100));
    },
  );

  it('fetches 32 KiB first, one page for random access, 16 KiB for sequential reads, then doubles up to 256 KiB (V3)', () => {
    const host = new FileHost(bytes(2 * KIB * KIB));
    const snapshot = reader(host, { cacheBytes: 1 << 24 });
    read(snapshot, 0, 100);
    read(snapshot, 2_000 * KIB, 10);
    for (let page = 25; page < 300; page++) read(snapshot, page * 4 * KIB, 4 * KIB);
    expect(requestedKib(host)).toEqual([32, 4, 4, 16, 32, 64, 128, 256, 256, 256, 256]);
    expect(host.requests.at(-1)!.headers).toEqual({
      Range: expect.stringMatching(/^bytes=\d+-\d+$/),
      'If-Match': `"${host.snapshot.hash}"`,
    });
  });

  it('reads ahead also backwards and across interior pages (V3)', () => {
    const host = new FileHost(bytes(2 * KIB * KIB));
    const snapshot = reader(host);
    for (let page = 400; page > 340; page--) read(snapshot, page * 4 * KIB, 4 * KIB);
    expect(requestedKib(host)).toEqual([4, 16, 32, 64, 128]);
    const other = reader(host);
    host.requests.length = 0;
    for (let page = 100; page < 160; page += 2) read(other, page * 4 * KIB, 4 * KIB);
    expect(requestedKib(host)).toEqual([4, 16, 32, 64, 128]);
  });

  it('never fetches cached blocks again or reads beyond the end (V3)', () => {
    fc.assert(
      fc.property(snapshots, reads, ({ pageSize, pages, seed }, ranges) => {
        const host = new FileHost(bytes(pageSize * pages, seed), pageSize);
        const snapshot = reader(host, { cacheBytes: 1 << 30 });
        for (const [at, length] of ranges) read(snapshot, Math.floor(at * host.file.length), length);
        const sorted = [...host.requests].sort((a, b) => a.from - b.from);
        sorted.forEach(({ from }, at) => at > 0 && expect(from).toBeGreaterThanOrEqual(sorted[at - 1]!.to));
        expect(sorted.every(({ to }) => to <= host.file.length)).toBe(true);
        expect(snapshot.total.bytes).toBe(host.requests.reduce((sum, { from, to }) => sum + to - from, 0));
      }),
      { numRuns: RUNS },
    );
  });

  it('limits its cache and evicts the least recently used blocks', () => {
    const blocks = new BlockCache(3 * 4096);
    for (const number of [1, 2, 3]) blocks.put(number, new Uint8Array(4096));
    blocks.get(1);
    blocks.put(4, new Uint8Array(4096));
    expect([...blocks.entries()].map(([number]) => number)).toEqual([3, 1, 4]);
    const host = new FileHost(bytes(512 * KIB));
    const snapshot = reader(host, { cacheBytes: 64 * KIB });
    for (let page = 0; page < 128; page++) {
      read(snapshot, page * 4 * KIB, 4 * KIB);
      expect(snapshot.blocks.bytes).toBeLessThanOrEqual(64 * KIB);
    }
  });

  it('stops at the budget of a query and continues with the next one (V4)', () => {
    const host = new FileHost(bytes(1024 * KIB));
    const snapshot = reader(host);
    snapshot.meter = new Meter({ bytes: 40 * KIB, requests: 9 });
    read(snapshot, 0, 100);
    read(snapshot, 500 * KIB, 100);
    expect(
      errorCode(() => {
        for (let page = 30; page < 60; page++) read(snapshot, page * 8 * KIB, 4);
      }),
    ).toBe('budget');
    expect(snapshot.meter.spent.bytes).toBeLessThanOrEqual(40 * KIB);
    snapshot.meter = new Meter({ bytes: 1 << 20, requests: 1 });
    read(snapshot, 800 * KIB, 4);
    expect(() => read(snapshot, 900 * KIB, 4)).toThrow(
      /more than 1,024 KiB or 1 requests.*4 KiB and 1 so far.*join\(\)/,
    );
  });

  it('downloads a small file completely if the server ignores Range, and verifies its hash (V1)', () => {
    const host = new FileHost(bytes(100 * 4096));
    host.permanentFault = 'ignores Range';
    const snapshot = reader(host);
    read(snapshot, 0, 100);
    expectSame(read(snapshot, 200_000, 5000), host.file.slice(200_000, 205_000));
    expect(host.requests.length).toBe(1);
    const old = reader(host);
    host.permanentFault = 'sends a whole older file';
    expect(errorCode(() => read(old, 0, 100))).toBe('replaced');
  });

  it('does not request a large file again from a server that ignores Range (V1)', async () => {
    const host = new FileHost(bytes(100 * 4096));
    host.permanentFault = 'ignores Range';
    const snapshot = reader(host, { maxDownloadBytes: 50_000 });
    await expect(fetchFirstSpan(snapshot, host.asyncTransport)).rejects.toMatchObject({ code: 'no_ranges' });
    expect(errorCode(() => read(snapshot, 0, 100))).toBe('no_ranges');
    expect(errorCode(() => read(snapshot, 0, 100))).toBe('no_ranges');
    expect(host.requests.length).toBe(2);
  });

  it('immediately retries once after an incomplete response (V1)', () => {
    const host = new FileHost(bytes(100 * 4096));
    const snapshot = reader(host);
    host.faults = ['sends half', undefined];
    expectSame(read(snapshot, 0, 10), host.file.slice(0, 10));
    host.permanentFault = 'responds 503';
    expect(errorCode(() => read(snapshot, 200_000, 10))).toBe('unavailable');
    expect(host.requests.length).toBe(4);
  });

  it('uses Last-Modified if there is no ETag, and avoids CORS preflight requests (V8)', () => {
    const file = bytes(100 * 4096);
    let changed = 'Mon, 01 Jan 2024 00:00:00 GMT';
    const requests: Record<string, string>[] = [];
    const snapshot = new SnapshotReader(
      new FileHost(file).snapshot,
      (_, headers) => {
        requests.push(headers);
        const [, from, last] = /(\d+)-(\d+)/.exec(headers.Range!)!.map(Number) as [number, number, number];
        const responseHeaders: Record<string, string> = {
          'content-range': `bytes ${from}-${last}/${file.length}`,
          'last-modified': changed,
        };
        return { status: 206, header: (name) => responseHeaders[name] ?? null, body: file.slice(from, last + 1) };
      },
      { cacheBytes: 1, maxDownloadBytes: 1, etagIsHash: false, sameOrigin: false },
    );
    expectSame(read(snapshot, 0, 10), file.slice(0, 10));
    expectSame(read(snapshot, 200_000, 10), file.slice(200_000, 200_010));
    changed = 'Tue, 02 Jan 2024 00:00:00 GMT';
    expect(errorCode(() => read(snapshot, 300_000, 10))).toBe('replaced');
    expect(new Set(requests.flatMap(Object.keys))).toEqual(new Set(['Range']));
  });
});

describe('the missing part of a snapshot', () => {
  it('is fetched in few requests and completes the file (V7)', () => {
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 30_000_000 }),
        fc.uniqueArray(fc.nat(7500), { maxLength: 60 }),
        (size, blocks) => {
          const cached = blocks.filter((number) => number * 4096 < size);
          const spans = missingSpans(size, 4096, cached);
          const covered = [
            ...spans,
            ...cached.map((number) => ({ from: number * 4096, to: Math.min((number + 1) * 4096, size) })),
          ].sort((a, b) => a.from - b.from);
          let end = 0;
          for (const { from, to } of covered) {
            expect(from).toBeLessThanOrEqual(end);
            end = Math.max(end, to);
          }
          expect(end).toBe(cached.length + spans.length > 0 ? size : 0);
          spans.forEach(({ from }, at) => at > 0 && expect(from).toBeGreaterThanOrEqual(spans[at - 1]!.to));
          const gaps = spans.filter(({ from }, at) => at > 0 && from > spans[at - 1]!.to);
          expect(gaps.length).toBeLessThanOrEqual(size / 262_144);
        },
      ),
      { numRuns: RUNS },
    );
  });

  it('is complete and verified, or an error, regardless of server errors (V7)', async () => {
    await fc.assert(
      fc.asyncProperty(
        snapshots,
        faults,
        reads,
        fc.boolean(),
        async ({ pageSize, pages, seed }, injected, ranges, etagIsHash) => {
          const host = new FileHost(bytes(pageSize * pages, seed), pageSize);
          const snapshot = reader(host, { etagIsHash });
          for (const [at, length] of ranges) read(snapshot, Math.floor(at * host.file.length), length);
          host.faults = [...injected];
          const progress: number[] = [];
          try {
            expectSame(await downloadFile(snapshot, host.asyncTransport, (loaded) => progress.push(loaded)), host.file);
          } catch (error) {
            if (!(error instanceof StoreError)) throw error;
            expect(CODES).toContain(error.code);
          }
          expect(progress).toEqual([...progress].sort((a, b) => a - b));
          host.faults = [];
          expectSame(await downloadFile(snapshot, host.asyncTransport, () => undefined), host.file);
        },
      ),
      { numRuns: RUNS },
    );
  });

  it('reuses cached blocks (V7)', async () => {
    const host = new FileHost(bytes(4 * KIB * KIB));
    const snapshot = reader(host, { cacheBytes: 1 << 24 });
    for (let page = 0; page < 500; page++) read(snapshot, page * 4096, 4096);
    const before = snapshot.total.bytes;
    await downloadFile(snapshot, host.asyncTransport, () => undefined);
    expect(snapshot.total.bytes - before).toBe(host.file.length - before);
  });

  it('continues where the URL expired (V6)', async () => {
    const host = new FileHost(bytes(9 * KIB * KIB));
    const snapshot = reader(host);
    const expireAfterFirstPart = (loaded: number): void => {
      if (loaded > 0) host.faults.push('responds 403');
    };
    await expect(
      downloadFile(snapshot, host.asyncTransport, expireAfterFirstPart).then(() => 'loaded'),
    ).rejects.toMatchObject({ code: 'forbidden' });
    expectSame(await downloadFile(snapshot, host.asyncTransport, () => undefined), host.file);
    expect(host.requests.map(({ from }) => from / KIB / KIB)).toEqual([0, 8, 8]);
  });

  it('is rejected if one part belongs to another file (V7)', async () => {
    const host = new FileHost(bytes(200 * 4096));
    const snapshot = reader(host);
    for (let number = 50; number < 150; number++) snapshot.blocks.put(number, new Uint8Array(4096));
    await expect(
      downloadFile(snapshot, host.asyncTransport, () => undefined).then(() => 'loaded'),
    ).rejects.toMatchObject({ code: 'replaced' });
    expectSame(await downloadFile(snapshot, host.asyncTransport, () => undefined), host.file);
  });
});

describe('a newer snapshot', () => {
  it('reuses unchanged pages (V5)', () => {
    fc.assert(
      fc.property(
        snapshots,
        fc.integer({ min: 1, max: 60 }),
        fc.uniqueArray(fc.integer({ min: 2, max: 60 })),
        reads,
        ({ pageSize, pages, seed }, newPages, differing, ranges) => {
          const host = new FileHost(bytes(pageSize * pages, seed), pageSize);
          const before = reader(host);
          for (const [at, length] of ranges) read(before, Math.floor(at * host.file.length), length);
          const file = bytes(pageSize * newPages, seed + 1);
          const same = (page: number): boolean =>
            page !== 1 && page <= Math.min(pages, newPages) && !differing.includes(page);
          for (let page = 1; page <= newPages; page++)
            if (same(page)) file.set(host.file.slice((page - 1) * pageSize, page * pageSize), (page - 1) * pageSize);
          const next = new FileHost(file, pageSize);
          const after = reader(next);
          after.inherit(before, (page) => !same(page));
          expectSame(read(after, 0, file.length), file);
        },
      ),
      { numRuns: RUNS },
    );
  });
});

describe('the announcement of a snapshot', () => {
  const good = {
    version: 3,
    size: 8192,
    page_size: 4096,
    hash: 'ab'.repeat(32),
    url: '3-ab.db',
    project: 'p',
    name: 'Harbour',
    seq: 4,
    format: 1,
  };

  it('can name a relative or an absolute URL (V8)', () => {
    expect(readSnapshot(good, 'https://a.test/files/latest.json')).toEqual({
      project: 'p',
      version: 3,
      url: 'https://a.test/files/3-ab.db',
      size: 8192,
      pageSize: 4096,
      hash: good.hash,
    });
    expect(
      readSnapshot({ ...good, url: '/v1/snapshots/p/3-ab.db?s=x' }, 'https://a.test/v1/projects/p/snapshot', 'q'),
    ).toMatchObject({ project: 'q', url: 'https://a.test/v1/snapshots/p/3-ab.db?s=x' });
  });

  it.each([
    [null, 'version'],
    ['text', 'version'],
    [{ ...good, version: 0 }, 'version'],
    [{ ...good, version: 1.5 }, 'version'],
    [{ ...good, size: 8191 }, 'size'],
    [{ ...good, size: -4096 }, 'size'],
    [{ ...good, page_size: 4095 }, 'page_size'],
    [{ ...good, page_size: 256 }, 'page_size'],
    [{ ...good, hash: 'x' }, 'hash'],
    [{ ...good, url: '' }, 'url'],
    [{ ...good, url: 'file:///etc/passwd' }, 'url'],
    [{ ...good, url: 'http://[' }, 'url'],
    [{ ...good, project: 7 }, 'project'],
    [{ ...good, format: 2 }, 'format 2'],
  ])('is rejected with the reason: %j (V8)', (json, message) => {
    expect(() => readSnapshot(json, 'https://a.test/latest.json')).toThrow(message);
  });
});

it.each([0, 1, 65_536, 65_537, 200_000])('hashes %i bytes like the server (V7)', async (length) => {
  const file = bytes(length);
  expect(snapshotHash(file)).toBe(hashOf(file));
  expect(await snapshotHashAsync(file)).toBe(hashOf(file));
});

describe('a snapshot beyond 4 GiB', () => {
  const PAGE = 4096;
  const LAST = 1_300_000;

  /** A table whose only page is the last one of a 5 GB file; the pages in between are never read. */
  async function sparseFile(): Promise<(offset: number, into: Uint8Array) => number> {
    const db = (await sqliteWasm()).open();
    for (const sql of [
      'PRAGMA page_size=4096',
      'CREATE TABLE t(a)',
      "INSERT INTO t VALUES ('far out')",
      'PRAGMA writable_schema=ON',
      `UPDATE sqlite_schema SET rootpage=${LAST}`,
    ])
      db.exec(sql);
    const file = new Uint8Array(db.export());
    db.close();
    new DataView(file.buffer).setUint32(28, LAST);
    return (offset, into) => {
      const page = Math.floor(offset / PAGE);
      const at = page === LAST - 1 ? PAGE : page === 0 ? 0 : file.length;
      into.set(file.subarray(at, at + PAGE).subarray(offset % PAGE, (offset % PAGE) + into.length));
      return into.length;
    };
  }

  it('is read with page numbers and offsets of more than 32 bits', async () => {
    const read = await sparseFile();
    const sqlite3 = await loadSqlite3({});
    new SnapshotFileSystem(sqlite3).file = { size: LAST * PAGE, read };
    const db = openFile(sqlite3, FILE_NAME, FILE_SYSTEM, () => false);
    expect(db.all('SELECT a FROM t')).toEqual([['far out']]);
    db.close();
  });

  it('is fetched in parts of the same size (V3)', () => {
    const size = 6 * 1024 ** 3;
    const at = (offset: number): number => (offset / PAGE) % 251;
    const snapshot = {
      project: 'p',
      version: 7,
      url: 'http://files.test/7-snapshot.db',
      size,
      pageSize: PAGE,
      hash: 'h',
    };
    const requests: number[] = [];
    const reader = new SnapshotReader(
      snapshot,
      (_, { Range }) => {
        const [from, last] = /^bytes=(\d+)-(\d+)$/.exec(Range!)!.slice(1).map(Number) as [number, number];
        requests.push(last + 1 - from);
        const headers: Record<string, string> = { 'content-range': `bytes ${from}-${last}/${size}`, etag: '"h"' };
        const body = new Uint8Array(last + 1 - from).map((_byte, place) => at(from + place - ((from + place) % PAGE)));
        return { status: 206, body, header: (name) => headers[name] ?? null };
      },
      { cacheBytes: 1 << 20, maxDownloadBytes: 1 << 20, etagIsHash: true, sameOrigin: true },
    );
    for (let offset = size - PAGE; offset > 0; offset -= 100_003 * PAGE) {
      const page = read(reader, offset, PAGE);
      expect(page.every((byte) => byte === at(offset))).toBe(true);
    }
    expect(Math.max(...requests)).toBeLessThanOrEqual(256 * KIB);
  });
});
