/** Random keys for new rows, for the property panel and for formily. */
import { newId } from '../lists/move.js';

/** By `format`, as in server/transfer/new_keys.py. */
export const KEY_GENERATORS = new Map<unknown, () => string>([
  [undefined, newId],
  ['uuid', newUuid],
  ['uuid4', newUuid],
  ['guid', newUuid],
  ['nanoid', () => newId().slice(0, 21)],
]);

/** Version 4 (RFC 9562 section 5.4). Pages that are served without TLS have no `crypto.randomUUID`. */
function newUuid(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  bytes[6] = (bytes[6]! & 0x0f) | 0x40;
  bytes[8] = (bytes[8]! & 0x3f) | 0x80;
  const digits = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return digits.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}
