import { assert } from '../assert.ts';
import { copyBytes, setBytes } from './copies.ts';
import { markReusable } from './reused-memory.ts';

/** The bytes are incomplete or invalid. */
export class BytesError extends Error {
  override readonly name = 'BytesError';
}

const textEncoder = new TextEncoder();
// Keeps a byte order mark at the start, because different names must stay different.
const textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });
const strictTextDecoder = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true });

/** Around this length, the encoder becomes faster than a loop. It is below 128, so a length fits in one varint byte. */
const shortTextLength = 64;
/** Up to this size, zeroing a new array is cheap. */
const maxZeroedBytes = 4_096;

export function utf8(text: string): Uint8Array {
  // For short ASCII text, a loop is ten times faster than the encoder.
  if (text.length > shortTextLength) return textEncoder.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x80) return textEncoder.encode(text);
    bytes[at] = code;
  }
  return bytes;
}

/** Decodes UTF-8. Invalid bytes become U+FFFD. */
export function fromUtf8(bytes: Uint8Array): string {
  return textDecoder.decode(bytes);
}

/** Decodes UTF-8. Returns undefined if the input is invalid. */
export function tryFromUtf8(bytes: Uint8Array): string | undefined {
  try {
    return strictTextDecoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** Returns -1, 0 or 1. Compares unsigned bytes; a prefix is smaller than the longer array. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const difference = a[i]! - b[i]!;
    if (difference !== 0) return difference < 0 ? -1 : 1;
  }
  if (a.length === b.length) return 0;
  return a.length < b.length ? -1 : 1;
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/**
 * Like `target.set(bytes, at)`, but faster for short arrays, because calling `set` costs as much as copying ten bytes
 * in a loop. `target` must have enough room.
 */
export function putBytes(target: Uint8Array, at: number, bytes: Uint8Array): void {
  const { length } = bytes;
  if (length > 8) setBytes(target, at, bytes);
  else for (let i = 0; i < length; i++) target[at + i] = bytes[i]!;
}

/**
 * Allocates an array with its own buffer, which may be uninitialized to avoid zeroing large arrays. The caller must
 * fill it.
 */
export function unfilledBytes(length: number): Uint8Array {
  if (length <= maxZeroedBytes) return new Uint8Array(length);
  return new Uint8Array(Buffer.allocUnsafeSlow(length).buffer, 0, length);
}

/** Concatenates all parts. Always copies. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const whole = unfilledBytes(length);
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/**
 * Scratch space for floating-point numbers. Other values are converted byte by byte, which is faster than a view for
 * each buffer.
 */
const float = new DataView(new ArrayBuffer(8));
const floatBytes = new Uint8Array(float.buffer);

/** Minimum size of an array that `ByteWriter.large` does not copy. */
export const largeBytes = 16_384;

/**
 * Writes numbers and bytes to a buffer that doubles when it is full. Integers are big-endian. A varint is the LEB128
 * encoding of an integer below 2^53: 7 bits per byte, the lowest bits first.
 *
 * `finish()` returns a view of the buffer. It is valid until `reset()`, so copy it to keep it longer.
 */
export class ByteWriter {
  #buffer: Uint8Array;
  #at = 0;
  /** The output up to and including the last array passed to `large`. */
  #parts: Uint8Array[] | undefined;
  /** The buffer offset at which the output after `#parts` starts. */
  #partStart = 0;
  /** Size of the arrays that were not copied. */
  #uncopiedBytes = 0;

  /**
   * Takes the size of the first buffer, or the buffer itself. If you pass a `Buffer`, do not use `copy`: it relies on
   * `slice`, which returns a view of a `Buffer` instead of a copy.
   */
  constructor(buffer: number | Uint8Array = 256) {
    this.#buffer = typeof buffer === 'number' ? unfilledBytes(buffer) : buffer;
  }

  /** Number of written bytes. */
  get length(): number {
    return this.#at + this.#uncopiedBytes;
  }

  /** Removes all data, but keeps the buffer. */
  reset(): void {
    markReusable(this.#buffer, this.#at);
    this.#at = 0;
    this.#parts = undefined;
    this.#partStart = 0;
    this.#uncopiedBytes = 0;
  }

  u8(value: number): this {
    this.#reserve(1);
    this.#buffer[this.#at++] = value;
    return this;
  }

  u16(value: number): this {
    this.#reserve(2);
    this.#buffer[this.#at++] = value >>> 8;
    this.#buffer[this.#at++] = value;
    return this;
  }

  u32(value: number): this {
    this.#reserve(4);
    this.#putU32(this.#at, value);
    this.#at += 4;
    return this;
  }

  /** Writes eight bytes. `value` is an integer from 0 to 2^53-1. */
  u64(value: number): this {
    // Builds the message only on failure, because that is slower than the check.
    if (!Number.isSafeInteger(value) || value < 0)
      assert(false, `a u64 must be an integer from 0 to 2^53-1, got ${value}`);
    this.#reserve(8);
    this.#putU32(this.#at, Math.floor(value / 0x1_0000_0000));
    this.#putU32(this.#at + 4, value);
    this.#at += 8;
    return this;
  }

  f64(value: number): this {
    float.setFloat64(0, value);
    return this.raw(floatBytes);
  }

  /** Writes 1 to 8 bytes in LEB128. `value` is an integer from 0 to 2^53-1. */
  varint(value: number): this {
    if (!Number.isSafeInteger(value) || value < 0)
      assert(false, `a varint must be an integer from 0 to 2^53-1, got ${value}`);
    this.#reserve(8);
    const buffer = this.#buffer;
    let at = this.#at;
    // Bitwise operators only work with 32 bits.
    for (; value >= 0x8000_0000; value = Math.floor(value / 0x80)) buffer[at++] = (value % 0x80) | 0x80;
    for (; value >= 0x80; value >>>= 7) buffer[at++] = (value & 0x7f) | 0x80;
    buffer[at++] = value;
    this.#at = at;
    return this;
  }

  /** Writes the bytes without their length. */
  raw(bytes: Uint8Array): this {
    const { length } = bytes;
    this.#reserve(length);
    putBytes(this.#buffer, this.#at, bytes);
    this.#at += length;
    return this;
  }

  /** Writes the length as a varint, then the bytes. */
  bytes(bytes: Uint8Array): this {
    return this.varint(bytes.length).raw(bytes);
  }

  /**
   * Like `bytes`, but does not copy an array of `largeBytes` or more. `parts` returns the array itself, so you must not
   * modify it.
   */
  large(bytes: Uint8Array): this {
    if (bytes.length < largeBytes) return this.bytes(bytes);
    this.varint(bytes.length);
    this.#parts ??= [];
    this.#parts.push(this.#buffer.subarray(this.#partStart, this.#at), bytes);
    this.#partStart = this.#at;
    this.#uncopiedBytes += bytes.length;
    return this;
  }

  /** Writes the length as a varint, then UTF-8. */
  text(text: string): this {
    const { length } = text;
    if (length >= shortTextLength) return this.bytes(utf8(text));
    // For short ASCII text, a loop is faster than calling the encoder.
    this.#reserve(length + 1);
    const buffer = this.#buffer;
    const start = this.#at + 1;
    for (let i = 0; i < length; i++) {
      const code = text.charCodeAt(i);
      if (code >= 0x80) return this.bytes(utf8(text));
      buffer[start + i] = code;
    }
    buffer[this.#at] = length;
    this.#at = start + length;
    return this;
  }

  /**
   * Overwrites four bytes at `at`, for example with a length or checksum that was not known earlier. The offset does
   * not count the arrays that `large` has not copied.
   */
  patchU32(at: number, value: number): this {
    if (at + 4 > this.#at) assert(false, `cannot patch at offset ${at}: only ${this.#at} bytes have been written`);
    this.#putU32(at, value);
    return this;
  }

  /** Returns the data in several arrays. They are valid until `reset()`. */
  parts(): readonly Uint8Array[] {
    const rest = this.#buffer.subarray(this.#partStart, this.#at);
    return this.#parts === undefined ? [rest] : [...this.#parts, rest];
  }

  /** Returns a view of the written bytes, valid until `reset()`. If `large` has kept an array, returns a copy. */
  finish(): Uint8Array {
    if (this.#parts !== undefined) return concatBytes(this.parts());
    return this.#buffer.subarray(0, this.#at);
  }

  /** Copies the written bytes into another array. */
  copyTo(target: Uint8Array, at: number): void {
    if (this.#parts !== undefined) target.set(this.finish(), at);
    else copyBytes(this.#buffer, 0, target, at, this.#at);
  }

  /** Returns a copy of the written bytes. */
  copy(): Uint8Array {
    if (this.#parts !== undefined) return concatBytes(this.parts());
    return this.#buffer.slice(0, this.#at);
  }

  #putU32(at: number, value: number): void {
    const buffer = this.#buffer;
    buffer[at] = value >>> 24;
    buffer[at + 1] = value >>> 16;
    buffer[at + 2] = value >>> 8;
    buffer[at + 3] = value;
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#buffer.length) return;
    let capacity = Math.max(64, this.#buffer.length);
    while (capacity < needed) capacity *= 2;
    const grown = unfilledBytes(capacity);
    grown.set(this.#buffer.subarray(0, this.#at));
    this.#buffer = grown;
  }
}

/**
 * Reads data written by a `ByteWriter`. Throws a `BytesError` with the expected type and the offset if it is invalid.
 * Returned arrays are views of the input. Copy them to keep them, because a small view keeps the whole buffer in
 * memory.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  #at: number;
  /**
   * The underlying buffer and offset of `#bytes`, cached on first use. Constructing views from them is faster than
   * `subarray`.
   */
  #buffer: ArrayBufferLike | undefined = undefined;
  #byteOffset = 0;
  /** If set, `invalid` calls this instead of throwing. The caller must then discard what it has read. */
  onInvalid: ((fault: string) => void) | undefined = undefined;

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes;
    this.#at = at;
  }

  /** Offset of the next byte. */
  get offset(): number {
    return this.#at;
  }

  /** Number of unread bytes. */
  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    this.#require(1, 'a u8');
    return this.#bytes[this.#at++]!;
  }

  u16(): number {
    this.#require(2, 'a u16');
    return (this.#bytes[this.#at++]! << 8) | this.#bytes[this.#at++]!;
  }

  u32(): number {
    this.#require(4, 'a u32');
    return this.#readU32();
  }

  u64(): number {
    this.#require(8, 'a u64');
    const start = this.#at;
    const high = this.#readU32();
    if (high >= 0x20_0000) throw new BytesError(`the u64 at offset ${start} is 2^53 or more`);
    return high * 0x1_0000_0000 + this.#readU32();
  }

  f64(): number {
    this.#require(8, 'an f64');
    for (let i = 0; i < 8; i++) floatBytes[i] = this.#bytes[this.#at++]!;
    return float.getFloat64(0);
  }

  varint(): number {
    const start = this.#at;
    if (start < this.#bytes.length && this.#bytes[start]! < 0x80) return this.#bytes[this.#at++]!;
    let value = 0;
    let scale = 1;
    for (;;) {
      this.#require(1, 'a varint');
      const byte = this.#bytes[this.#at++]!;
      value += (byte & 0x7f) * scale;
      if (value > Number.MAX_SAFE_INTEGER) throw new BytesError(`the varint at offset ${start} is 2^53 or more`);
      if (byte < 0x80) return value;
      scale *= 0x80;
      if (this.#at - start >= 8) throw new BytesError(`the varint at offset ${start} is longer than 8 bytes`);
    }
  }

  /** Returns a view of the next `length` bytes. */
  raw(length: number): Uint8Array {
    // Check first, so that the description is built only on failure.
    if (this.remaining < length) this.#require(length, `${length} bytes`);
    if (this.#buffer === undefined) {
      this.#buffer = this.#bytes.buffer;
      this.#byteOffset = this.#bytes.byteOffset;
    }
    const view = new Uint8Array(this.#buffer, this.#byteOffset + this.#at, length);
    this.#at += length;
    return view;
  }

  /** Skips the next `length` bytes. */
  skip(length: number): void {
    if (this.remaining < length) this.#require(length, `${length} bytes`);
    this.#at += length;
  }

  /** Reads a length as a varint, and returns a view of that many bytes. */
  bytes(): Uint8Array {
    return this.raw(this.varint());
  }

  /** Reads a length as a varint, then UTF-8. */
  text(): string {
    return fromUtf8(this.bytes());
  }

  /**
   * Reads a number of items as a varint, then the items. Throws before reading any item if the count exceeds the
   * remaining bytes.
   */
  many<Item>(read: (reader: ByteReader) => Item): Item[] {
    const count = this.varint();
    if (count > this.remaining)
      throw new BytesError(`count ${count} is too large for the remaining ${this.remaining} bytes`);
    // Use a literal for one item, because a growing array reserves space for 17.
    if (count === 1) return [read(this)];
    const items: Item[] = [];
    for (let i = 0; i < count; i++) items.push(read(this));
    return items;
  }

  /**
   * Reports a value that is invalid but does not prevent further reading. Throws a `BytesError`, unless `onInvalid` is
   * set.
   */
  invalid(fault: string): void {
    if (!this.onInvalid) throw new BytesError(fault);
    this.onInvalid(fault);
  }

  /** Throws if any bytes remain unread, which indicates a format mismatch. */
  end(): void {
    if (this.remaining > 0) throw new BytesError(`${this.remaining} extra bytes at offset ${this.#at}`);
  }

  #readU32(): number {
    const bytes = this.#bytes;
    const at = this.#at;
    this.#at += 4;
    return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
  }

  #require(bytes: number, what: string): void {
    if (this.remaining < bytes)
      throw new BytesError(`expected ${what} at offset ${this.#at}, but only ${this.remaining} bytes are left`);
  }
}
