import { copyBytes, lendBuffer, markReusable, maxEagerBytes } from '#base';
import type { RespVersion } from '#protocol';
import { hasTypePrefix } from '#protocol/commands';
import type { FindView } from '#state';
import type { Frequencies } from '../node/metrics.ts';
import { beginsWith, bulkEnd, bulkStart } from './bulk.ts';

/** The bytes of a GET request that precede the key length. The command name is matched case-insensitively. */
const getPrefix = Buffer.from('*2\r\n$3\r\nGET\r\n$');
/** The range of the command name within `getPrefix`. */
const nameAt = 8;
const nameEnd = 11;
/** Maximum number of digits in the length of a key. Longer keys take the general path. */
const maxKeyDigits = 3;
const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const crlfBytes = 2;
const dollarSign = 0x24;
const digitZero = 0x30;

/** The size of the buffer that collects replies during a `run` call. */
export const replyBufferBytes = 65_536;
/** The maximum protocol overhead around a reply's value. */
const maxFramingBytes = 16;

/**
 * Serves GET directly from the received bytes, without an object for each command. GET is the most frequent command.
 * The fast path stops at the first command that is incomplete or not a plain GET; the general path continues there. All
 * connections share one instance, because each takes its replies before the next one runs.
 */
export class GetFastPath {
  readonly #replyBuffer = Buffer.allocUnsafeSlow(replyBufferBytes);
  readonly #frequencies: Frequencies | undefined;
  #replyBytes = 0;
  /** Results of the last `run`: the number of commands served, the number of values found, and the last key. */
  count = 0;
  hits = 0;
  key: Uint8Array = getPrefix; // A placeholder until the first GET is served.

  constructor(frequencies?: Frequencies) {
    this.#frequencies = frequencies;
  }

  /**
   * Serves the GETs at the beginning of `bytes`, and returns the position of the first unprocessed byte. The caller
   * must fetch the replies with `take` before the next `run`, which discards them.
   */
  run(bytes: Uint8Array, find: FindView, version: RespVersion): number {
    this.#replyBytes = 0;
    this.count = 0;
    this.hits = 0;
    const frequencies = this.#frequencies?.isOn ? this.#frequencies : undefined;
    let at = 0;
    for (;;) {
      const keyAt = keyStart(bytes, at);
      if (keyAt === -1) return at;
      const keyEnd = bulkEnd(bytes, at + getPrefix.length, keyAt);
      if (keyEnd === -1) return at;
      const key = bytes.subarray(keyAt, keyEnd);
      // Database prefixes start with 0xff, so this key could be mistaken for a key in another database.
      if (key[0] === 0xff) return at;
      const found = find(key);
      // `ask` means that only the general path can look up this key.
      if (found === 'ask') return at;
      // The stored bytes start with a media type, which only the general path removes.
      if (found && hasTypePrefix(found.flags)) return at;
      const maxReplyBytes = (found ? found.length : 0) + maxFramingBytes;
      if (this.#replyBytes + maxReplyBytes > replyBufferBytes) return at;
      if (found) this.#writeValue(found.bytes, found.at, found.length);
      else this.#writeNull(version);
      this.count++;
      if (found) this.hits++;
      frequencies?.add(key);
      this.key = key;
      at = keyEnd + crlfBytes;
    }
  }

  /** Returns a copy of the buffered replies. Large copies come from `lendBuffer`. */
  take(): Buffer {
    const replies =
      this.#replyBytes > maxEagerBytes ? lendBuffer(this.#replyBytes) : Buffer.allocUnsafe(this.#replyBytes);
    this.#replyBuffer.copy(replies, 0, 0, this.#replyBytes);
    markReusable(this.#replyBuffer, this.#replyBytes);
    return replies;
  }

  #writeValue(bytes: Uint8Array, at: number, length: number): void {
    const out = this.#replyBuffer;
    out[this.#replyBytes++] = dollarSign;
    this.#writeNumber(length);
    this.#writeLineEnd();
    copyBytes(bytes, at, out, this.#replyBytes, length);
    this.#replyBytes += length;
    this.#writeLineEnd();
  }

  #writeNull(version: RespVersion): void {
    this.#replyBytes += this.#replyBuffer.write(version === 3 ? '_\r\n' : '$-1\r\n', this.#replyBytes, 'latin1');
  }

  #writeNumber(value: number): void {
    let scale = 1;
    while (scale * 10 <= value) scale *= 10;
    for (; scale >= 1; scale /= 10)
      this.#replyBuffer[this.#replyBytes++] = digitZero + (Math.floor(value / scale) % 10);
  }

  #writeLineEnd(): void {
    this.#replyBuffer[this.#replyBytes++] = carriageReturn;
    this.#replyBuffer[this.#replyBytes++] = lineFeed;
  }
}

/** Whether `bytes` begins with a GET that has a short key, so that `run` is worth trying. */
export function beginsWithGet(bytes: Uint8Array): boolean {
  return keyStart(bytes, 0) !== -1;
}

/** The position of the key in the GET that begins at `from`, or -1 if there is none. */
function keyStart(bytes: Uint8Array, from: number): number {
  if (!beginsWith(bytes, from, getPrefix, nameAt, nameEnd)) return -1;
  return bulkStart(bytes, from + getPrefix.length, maxKeyDigits);
}
