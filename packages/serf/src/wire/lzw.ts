import { ByteWriter } from '@dcache/base';
import { WireError } from './msgpack.js';

/*
 * LZW compression as in GIF (Welch 1984): 8-bit literals, with codes of 9 to 12 bits that start at the least
 * significant bit.
 *
 *     0..255 literals │ 256 clear │ 257 end │ 258..4095 dictionary, which both sides build in the same order
 */
const clearCode = 256;
const endCode = 257;
const minWidth = 9;
const maxWidth = 12;
const maxCode = (1 << maxWidth) - 1;

/** Compresses `input`. The output is identical to that of Go's encoder, including the leading clear code. */
export function lzwEncode(input: Uint8Array): Uint8Array {
  const out = new ByteWriter(input.length + 16);
  const bits = new BitWriter(out);
  // The key is (code << 8) | next byte.
  const dictionary = new Map<number, number>();
  // `high` is the highest code in use. When it reaches `overflow`, codes become one bit wider.
  let high = endCode;
  let width = minWidth;
  let overflow = 1 << minWidth;
  /**
   * Allocates the next code, in step with the decoder. If the table is full, emits a clear code, resets the table and
   * returns false.
   */
  const advance = (): boolean => {
    high++;
    if (high === overflow) {
      width++;
      overflow *= 2;
    }
    if (high < maxCode) return true;
    bits.write(clearCode, maxWidth);
    high = endCode;
    width = minWidth;
    overflow = 1 << minWidth;
    dictionary.clear();
    return false;
  };

  bits.write(clearCode, width);
  let code = input[0];
  if (code === undefined) {
    bits.write(endCode, width);
    return bits.finish();
  }
  for (let i = 1; i < input.length; i++) {
    const byte = input[i]!;
    const key = (code << 8) | byte;
    const existingCode = dictionary.get(key);
    if (existingCode !== undefined) {
      code = existingCode;
      continue;
    }
    bits.write(code, width);
    if (advance()) dictionary.set(key, high);
    code = byte;
  }
  bits.write(code, width);
  advance();
  bits.write(endCode, width);
  return bits.finish();
}

/** Decompresses `input`. Throws if the output would exceed `maxBytes`. */
export function lzwDecode(input: Uint8Array, maxBytes: number): Uint8Array {
  const out = new ByteWriter(Math.min(maxBytes, 4 * input.length + 64));
  // Each table entry is an earlier code (`prefix`) followed by one byte (`suffix`).
  const prefix = new Uint16Array(maxCode + 1);
  const suffix = new Uint8Array(maxCode + 1);
  const expanded = new Uint8Array(maxCode + 1);
  let high = endCode;
  let width = minWidth;
  let overflow = 1 << minWidth;
  // -1 if the next code defines no table entry: at the start, after a clear code, and while the table is full.
  let previousCode = -1;
  let bitBuffer = 0;
  let bitCount = 0;
  for (let at = 0; ; ) {
    while (bitCount < width) {
      if (at >= input.length) throw new WireError(`compressed data ends at offset ${at} without an end code`);
      bitBuffer |= input[at++]! << bitCount;
      bitCount += 8;
    }
    const code = bitBuffer & ((1 << width) - 1);
    bitBuffer >>>= width;
    bitCount -= width;

    if (code === clearCode) {
      high = endCode;
      width = minWidth;
      overflow = 1 << minWidth;
      previousCode = -1;
      continue;
    }
    if (code === endCode) return out.copy();
    if (code > high) throw new WireError(`invalid code ${code} at offset ${at}; the table ends at ${high}`);

    // Writes the string backwards from its end.
    let start = expanded.length;
    let walk = code;
    // A code may refer to the entry still being defined, which is the previous string plus its own first byte.
    const usesNextEntry = code === high && previousCode >= 0;
    if (usesNextEntry) walk = previousCode;
    while (walk > endCode) {
      expanded[--start] = suffix[walk]!;
      walk = prefix[walk]!;
    }
    expanded[--start] = walk;
    const first = walk;
    const length = expanded.length - start + (usesNextEntry ? 1 : 0);
    if (out.length + length > maxBytes) throw new WireError(`decompressed data exceeds the limit of ${maxBytes} bytes`);
    out.raw(expanded.subarray(start));
    if (usesNextEntry) out.u8(first);
    if (previousCode >= 0) {
      prefix[high] = previousCode;
      suffix[high] = first;
    }

    previousCode = code;
    high++;
    if (high >= overflow) {
      if (width === maxWidth) {
        // The table is full. No entries are added until the encoder sends a clear code.
        previousCode = -1;
        high--;
      } else {
        width++;
        overflow = 1 << width;
      }
    }
  }
}

class BitWriter {
  readonly #out: ByteWriter;
  #buffer = 0;
  #count = 0;

  constructor(out: ByteWriter) {
    this.#out = out;
  }

  write(code: number, width: number): void {
    this.#buffer |= code << this.#count;
    this.#count += width;
    while (this.#count >= 8) {
      this.#out.u8(this.#buffer & 0xff);
      this.#buffer >>>= 8;
      this.#count -= 8;
    }
  }

  finish(): Uint8Array {
    if (this.#count > 0) this.#out.u8(this.#buffer & 0xff);
    return this.#out.copy();
  }
}
