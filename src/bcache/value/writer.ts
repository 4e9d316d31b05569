import { Tag } from './tag.ts';

const initialBytes = 64 * 1024;
const maxRetainedBytes = 1024 * 1024;
/** Shorter strings are copied in a loop, which avoids a call into Node.js. */
const shortTextLength = 20;
/** UTF-8 needs at most three bytes for each UTF-16 code unit. */
const maxBytesPerCodeUnit = 3;
/** An upper bound for the tag and length that precede a string. */
const maxTextHeaderBytes = 16;
const nameSlots = 256;

/** Writes the primitive parts of a value, as `tag.ts` describes them, into a growable buffer. */
export class ValueWriter {
  #buffer = Buffer.allocUnsafe(initialBytes);
  #view = viewOf(this.#buffer);
  #offset = 0;
  /** The number of bytes of all previous values. */
  #earlierBytes = 0;
  /** Recently written property names. Their starts count from the first value, so that `reset` need not clear them. */
  readonly #names = new Array<string>(nameSlots).fill('');
  readonly #nameStarts = new Float64Array(nameSlots).fill(-1);

  /** Clears the buffer. */
  reset(): void {
    this.#earlierBytes += this.#offset;
    this.#offset = 0;
    if (this.#buffer.length > maxRetainedBytes) this.#use(Buffer.allocUnsafe(initialBytes));
  }

  /** Returns a copy of the bytes written so far. */
  copy(): Uint8Array {
    const copy = Buffer.allocUnsafe(this.#offset);
    this.#buffer.copy(copy, 0, 0, this.#offset);
    return copy;
  }

  number(value: number): void {
    if (!isVarint(value)) {
      this.tag(Tag.float);
      this.f64(value);
    } else {
      this.tag(value >= 0 ? Tag.positive : Tag.negative);
      this.varint(value >= 0 ? value : -1 - value);
    }
  }

  bigint(value: bigint): void {
    this.tag(value >= 0n ? Tag.bigPositive : Tag.bigNegative);
    this.bytes(magnitudeOf(value));
  }

  /** Writes a string as Latin-1 if possible, otherwise as UTF-8, or as UTF-16 if it has a lone surrogate. */
  text(text: string): void {
    const length = text.length;
    this.#reserve(length * maxBytesPerCodeUnit + maxTextHeaderBytes);
    const buffer = this.#buffer;
    const start = this.#offset;
    buffer[start] = Tag.latin1;
    if (length < shortTextLength) {
      buffer[start + 1] = length;
      let allBits = 0;
      for (let i = 0; i < length; i++) {
        const code = text.charCodeAt(i);
        allBits |= code;
        buffer[start + 2 + i] = code;
      }
      this.#offset = start + 2 + length;
      if (allBits <= 0xff) return;
    } else if (isLatin1(text)) {
      this.#offset++;
      this.varint(length);
      this.#offset += buffer.write(text, this.#offset, 'latin1');
      return;
    }
    // The text is not Latin-1, so discard what was written and start again.
    this.#offset = start;
    const isWellFormed = text.isWellFormed();
    this.tag(isWellFormed ? Tag.utf8 : Tag.utf16);
    this.varint(wideTextBytes(text));
    this.#offset += this.#buffer.write(text, this.#offset, isWellFormed ? 'utf8' : 'utf16le');
  }

  /**
   * Like `text`, for a property name. If the previous name with this `position` was the same, as in the rows of a table,
   * its bytes are copied, which is several times as fast as reading its characters.
   */
  name(name: string, position: number): void {
    const slot = position % nameSlots;
    const offset = this.#offset;
    const start = this.#nameStarts[slot]! - this.#earlierBytes;
    if (start >= 0 && this.#names[slot] === name) {
      // The tag, the length and the characters. The loop may write up to three more bytes.
      const bytes = 2 + name.length;
      this.#reserve(bytes + 3);
      const view = this.#view;
      for (let i = 0; i < bytes; i += 4) view.setInt32(offset + i, view.getInt32(start + i, true), true);
      this.#offset = offset + bytes;
      return;
    }
    this.text(name);
    if (name.length >= 0x80 || this.#buffer[offset] !== Tag.latin1) return;
    this.#names[slot] = name;
    this.#nameStarts[slot] = this.#earlierBytes + offset;
  }

  /** Marks the last varint by padding it with a zero byte. That does not change its value, so older versions ignore it. */
  padVarint(): void {
    this.#buffer[this.#offset - 1]! |= 0x80;
    this.tag(0);
  }

  /** Writes length-prefixed bytes. A padded length marks a Buffer. */
  bytes(bytes: Uint8Array, isBuffer = false): void {
    this.varint(bytes.length);
    if (isBuffer) this.padVarint();
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.#offset);
    this.#offset += bytes.length;
  }

  /** Writes one byte, which is usually a `Tag`. */
  tag(tag: number): void {
    this.#reserve(1);
    this.#buffer[this.#offset++] = tag;
  }

  f64(value: number): void {
    this.#reserve(8);
    this.#view.setFloat64(this.#offset, value);
    this.#offset += 8;
  }

  /** Writes a non-negative safe integer in LEB128: seven bits per byte, lowest first, in at most eight bytes. */
  varint(value: number): void {
    this.#reserve(8);
    while (value >= 0x80) {
      this.#buffer[this.#offset++] = (value & 0x7f) | 0x80;
      value = Math.floor(value / 0x80);
    }
    this.#buffer[this.#offset++] = value;
  }

  #reserve(bytes: number): void {
    const requiredBytes = this.#offset + bytes;
    if (requiredBytes <= this.#buffer.length) return;
    const newBuffer = Buffer.allocUnsafe(Math.max(requiredBytes, this.#buffer.length * 2));
    newBuffer.set(this.#buffer.subarray(0, this.#offset));
    this.#use(newBuffer);
  }

  #use(buffer: Buffer<ArrayBuffer>): void {
    this.#buffer = buffer;
    this.#view = viewOf(buffer);
  }
}

function viewOf(buffer: Buffer): DataView {
  return new DataView(buffer.buffer, buffer.byteOffset, buffer.length);
}

/** Whether a number is written as a varint, and not as a float. */
export function isVarint(value: number): boolean {
  return Number.isSafeInteger(value) && !Object.is(value, -0);
}

/** The number of bytes that `ValueWriter.varint` writes. */
export function varintBytes(value: number): number {
  let bytes = 1;
  for (let limit = 0x80; value >= limit; limit *= 0x80) bytes++;
  return bytes;
}

/** The number of bytes of a tag, a length, and content of that length. */
export function taggedBytes(contentBytes: number): number {
  return 1 + varintBytes(contentBytes) + contentBytes;
}

/** The number of bytes that `ValueWriter.text` writes. */
export function textBytes(text: string): number {
  return taggedBytes(isLatin1(text) ? text.length : wideTextBytes(text));
}

/** The number of bytes that `ValueWriter.text` writes for the content of a string that is not Latin-1. */
export function wideTextBytes(text: string): number {
  return text.isWellFormed() ? Buffer.byteLength(text) : text.length * 2;
}

/** The absolute value of a BigInt, big-endian. */
export function magnitudeOf(value: bigint): Buffer {
  const hex = (value >= 0n ? value : -value).toString(16);
  return Buffer.from(hex.length % 2 === 1 ? `0${hex}` : hex, 'hex');
}

const beyondLatin1 = /[\u0100-\uffff]/;

export function isLatin1(text: string): boolean {
  return !beyondLatin1.test(text);
}
