/** The hash of a snapshot: SHA-256 over the SHA-256 hashes of its 64 KiB chunks, in order. */
import { sha256 } from '@noble/hashes/sha2.js';
import { toHex } from '../capture/base64.js';

const CHUNK = 65_536;

/** Synchronous, for callers that cannot wait. */
export function snapshotHash(file: Uint8Array): string {
  return toHex(sha256(concat(chunks(file).map((chunk) => sha256(chunk)))));
}

/** Uses the browser's SHA-256 if available (only in secure contexts), which is ten times faster. */
export async function snapshotHashAsync(file: Uint8Array): Promise<string> {
  const subtle = (globalThis.crypto as Crypto | undefined)?.subtle;
  if (subtle === undefined) return snapshotHash(file);
  const digest = async (bytes: Uint8Array): Promise<Uint8Array> =>
    new Uint8Array(await subtle.digest('SHA-256', bytes as BufferSource));
  return toHex(await digest(concat(await Promise.all(chunks(file).map(digest)))));
}

function chunks(file: Uint8Array): Uint8Array[] {
  const pieces = Math.ceil(file.length / CHUNK);
  return Array.from({ length: pieces }, (_, at) => file.subarray(at * CHUNK, (at + 1) * CHUNK));
}

function concat(parts: Uint8Array[]): Uint8Array {
  const all = new Uint8Array(parts.length * 32);
  parts.forEach((part, at) => all.set(part, at * 32));
  return all;
}
