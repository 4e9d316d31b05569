import { CommandType, type Limits, type SetCommand } from '@dcache/protocol/commands';
import { beginsWith, bulkEnd, bulkStart } from '../shared/bulk.js';

/** `*3`, `$3`, `SET` and `$`, with their line ends. `SET` may be in lower case. */
const begin = Buffer.from('*3\r\n$3\r\nSET\r\n$');
const nameAt = 8;
const nameEnd = 11;
/** Maximum number of digits in a length. Longer keys and values take the general path. */
const maxDigits = 5;
const dollar = 0x24;

/**
 * Reads a SET without options directly from the received bytes. Undefined if `bytes` is anything else, also if more
 * commands follow. The key and the value are views.
 */
export function plainSet(bytes: Uint8Array, { maxKeyBytes, maxValueBytes }: Limits): SetCommand | undefined {
  if (!beginsWith(bytes, 0, begin, nameAt, nameEnd)) return undefined;
  const keyAt = bulkStart(bytes, begin.length, maxDigits);
  if (keyAt === -1) return undefined;
  const keyEnd = bulkEnd(bytes, begin.length, keyAt);
  // A key that begins with 0xff may belong to another database.
  if (keyEnd === -1 || keyEnd - keyAt > maxKeyBytes || bytes[keyAt] === 0xff) return undefined;
  const lengthAt = keyEnd + 3;
  if (bytes[lengthAt - 1] !== dollar) return undefined;
  const valueAt = bulkStart(bytes, lengthAt, maxDigits);
  if (valueAt === -1) return undefined;
  const valueEnd = bulkEnd(bytes, lengthAt, valueAt);
  if (valueEnd + 2 !== bytes.length || valueEnd - valueAt > maxValueBytes) return undefined;
  return {
    type: CommandType.set,
    key: bytes.subarray(keyAt, keyEnd),
    value: bytes.subarray(valueAt, valueEnd),
    ttlMs: 0,
    flags: 0,
    condition: undefined,
    session: undefined,
    idempotency: undefined,
  };
}
