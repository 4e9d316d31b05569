import { ByteWriter } from '#base';
import { WireError } from './msgpack.ts';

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
const noCode = -1;

/** Compresses `input`. The output is identical to that of Go's encoder, including the leading clear code. */
export function lzwEncode(input: Uint8Array): Uint8Array {
  const out = new ByteWriter(input.length + 16);
  const bits = new BitWriter(out);
  // The key is (code << 8) | next byte.
  const dictionary = new Map<number, number>();
  let highestCode = endCode;
  let width = minWidth;
  let widenAtCode = 1 << minWidth;
  /**
   * Allocates the next code, in step with the decoder. If the table is full, emits a clear code, resets the table and
   * returns false.
   */
  const allocateCode = (): boolean => {
    highestCode++;
    if (highestCode === widenAtCode) {
      width++;
      widenAtCode *= 2;
    }
    if (highestCode < maxCode) return true;
    bits.write(clearCode, maxWidth);
    highestCode = endCode;
    width = minWidth;
    widenAtCode = 1 << minWidth;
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
    if (allocateCode()) dictionary.set(key, highestCode);
    code = byte;
  }
  bits.write(code, width);
  // The decoder also allocates a code at this point, which may change the width of the end code.
  allocateCode();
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
  let highestCode = endCode;
  let width = minWidth;
  let widenAtCode = 1 << minWidth;
  // `noCode` if the next code defines no table entry: at the start, after a clear code, and while the table is full.
  let previousCode = noCode;
  let bitBuffer = 0;
  let bitCount = 0;
  let at = 0;
  for (;;) {
    while (bitCount < width) {
      if (at >= input.length) throw new WireError(`compressed data ends at offset ${at} without an end code`);
      bitBuffer |= input[at++]! << bitCount;
      bitCount += 8;
    }
    const code = bitBuffer & ((1 << width) - 1);
    bitBuffer >>>= width;
    bitCount -= width;

    if (code === clearCode) {
      highestCode = endCode;
      width = minWidth;
      widenAtCode = 1 << minWidth;
      previousCode = noCode;
      continue;
    }
    if (code === endCode) return out.copy();
    if (code > highestCode)
      throw new WireError(`invalid code ${code} at offset ${at}; the table ends at ${highestCode}`);

    // Expand the code by following its prefixes down to a literal. This yields the last byte first.
    let start = expanded.length;
    let chainCode = code;
    // A code may refer to the entry still being defined, which is the previous string plus its own first byte.
    const usesNextEntry = code === highestCode && previousCode !== noCode;
    if (usesNextEntry) chainCode = previousCode;
    while (chainCode > endCode) {
      expanded[--start] = suffix[chainCode]!;
      chainCode = prefix[chainCode]!;
    }
    expanded[--start] = chainCode;
    const firstByte = chainCode;
    const length = expanded.length - start + (usesNextEntry ? 1 : 0);
    if (out.length + length > maxBytes) throw new WireError(`decompressed data exceeds the limit of ${maxBytes} bytes`);
    out.raw(expanded.subarray(start));
    if (usesNextEntry) out.u8(firstByte);
    if (previousCode !== noCode) {
      prefix[highestCode] = previousCode;
      suffix[highestCode] = firstByte;
    }

    previousCode = code;
    highestCode++;
    if (highestCode >= widenAtCode) {
      if (width === maxWidth) {
        // The table is full. No entries are added until the encoder sends a clear code.
        previousCode = noCode;
        highestCode--;
      } else {
        width++;
        widenAtCode = 1 << width;
      }
    }
  }
}

/** Packs codes into bytes, least significant bit first. */
class BitWriter {
  readonly #out: ByteWriter;
  #buffer = 0;
  #bitCount = 0;

  constructor(out: ByteWriter) {
    this.#out = out;
  }

  write(code: number, width: number): void {
    this.#buffer |= code << this.#bitCount;
    this.#bitCount += width;
    while (this.#bitCount >= 8) {
      this.#out.u8(this.#buffer & 0xff);
      this.#buffer >>>= 8;
      this.#bitCount -= 8;
    }
  }

  finish(): Uint8Array {
    if (this.#bitCount > 0) this.#out.u8(this.#buffer & 0xff);
    return this.#out.copy();
  }
}
