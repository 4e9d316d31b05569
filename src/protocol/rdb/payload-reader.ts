import { objectBytes, spend, utf8 } from '#base';

/** Thrown for invalid or unsupported RDB or DUMP data. */
export class PayloadError extends Error {}

/** A value that cannot be decoded, but can be skipped because its length is known. */
export interface Unreadable {
  readonly fault: string;
}

/**
 * Converts a `PayloadError` to an `Unreadable`. `read` must use only bytes already consumed from the file, so that
 * later keys remain readable.
 */
export function orUnreadable<Part>(read: () => Part): Part | Unreadable {
  try {
    return read();
  } catch (error) {
    if (error instanceof PayloadError) return { fault: error.message };
    throw error;
  }
}

/** Converts a bigint to a number. Throws a `PayloadError` if it is negative or too large. */
function toSafeNumber(value: bigint): number {
  if (value < 0n || value > Number.MAX_SAFE_INTEGER) throw new PayloadError(`the number ${value} is out of range`);
  return Number(value);
}

/** The first byte of a 64-bit length. */
const length64Prefix = 0x81;

/** The special string encoding for compressed data. */
const lzfEncoding = 3;

/** Three bytes of LZF expand to at most 264. */
const maxExpansion = 88;

/** Twice Redis's default maximum string length. */
export const maxStringBytes: number = 2 ** 30;

/** Charges a decoded element to the memory budget. It uses far more memory than its one or two bytes in a dump. */
export function chargeElement<Element>(element: Element): Element {
  spend(objectBytes);
  return element;
}

const truncatedError = (): PayloadError => new PayloadError('the value is truncated');

/**
 * Reads the lengths, numbers and strings in a dumped value. Throws a `PayloadError` for invalid data, or the current
 * memory meter's error if its budget is exceeded.
 */
export class PayloadReader {
  readonly #bytes: Uint8Array;
  #lazyView: DataView | undefined;
  #at = 0;
  #missingBytes = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Created on first use, because most values have no 64-bit numbers. */
  get #view(): DataView {
    this.#lazyView ??= new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.length);
    return this.#lazyView;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  /** The number of bytes read so far. */
  get position(): number {
    return this.#at;
  }

  /** How many more bytes the failed read needed, or 0 if the failure was not caused by truncated input. */
  get missingBytes(): number {
    return this.#missingBytes;
  }

  /** Returns the bytes read since `position`. */
  since(position: number): Uint8Array {
    return this.#bytes.subarray(position, this.#at);
  }

  take(count: number): Uint8Array {
    return this.since(this.#skip(count));
  }

  u8(): number {
    return this.#bytes[this.#skip(1)]!;
  }

  /** Reads a signed little-endian integer of 1, 2, 3, 4 or 8 bytes. */
  integer(size: number): bigint {
    const start = this.#skip(size);
    if (size === 8) return this.#view.getBigInt64(start, true);
    let value = 0;
    for (let at = size - 1; at >= 0; at--) value = value * 256 + this.#bytes[start + at]!;
    return BigInt(value >= 2 ** (8 * size - 1) ? value - 2 ** (8 * size) : value);
  }

  /** Reads an unsigned little-endian integer. */
  unsigned(size: 2 | 4): number {
    return Number(BigInt.asUintN(8 * size, this.integer(size)));
  }

  /** Reads an unsigned big-endian integer. */
  big(size: number): number {
    return this.take(size).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  /** Reads an unsigned big-endian 64-bit integer. */
  wide(): bigint {
    return this.#view.getBigUint64(this.#skip(8));
  }

  double(): number {
    return this.#view.getFloat64(this.#skip(8), true);
  }

  /** Reads a timestamp in milliseconds. */
  time(): number {
    return toSafeNumber(this.integer(8));
  }

  /** Reads a length. Throws if the prefix indicates a specially encoded string instead. */
  length(): number {
    // Fast path for the common one-byte and two-byte lengths.
    return this.#bytes[this.#at]! < 0x80 ? this.#readLengthPrefix().length : toSafeNumber(this.wideLength());
  }

  /** Reads a length of up to 64 bits, such as half of a stream ID. */
  wideLength(): bigint {
    if (this.#bytes[this.#at] === length64Prefix) {
      this.u8();
      return this.wide();
    }
    const { length, encoding } = this.#readLengthPrefix();
    if (encoding !== undefined) throw new PayloadError('expected a length, got an encoded string');
    return BigInt(length);
  }

  /** Reads a string. The special encodings 0 to 2 are integers of 1, 2 or 4 bytes, and 3 is LZF-compressed data. */
  string(): Uint8Array {
    const { length, encoding } = this.#readLengthPrefix();
    if (encoding === undefined) return this.take(length);
    if (encoding < lzfEncoding) return utf8(String(this.integer(2 ** encoding)));
    if (encoding > lzfEncoding) throw new PayloadError(`unknown string encoding ${encoding}`);
    const compressedBytes = this.length();
    const outputBytes = this.length();
    if (outputBytes > Math.min(compressedBytes * maxExpansion, maxStringBytes)) throw truncatedError();
    const compressedData = this.take(compressedBytes);
    spend(outputBytes);
    return decompressLzf(compressedData, outputBytes);
  }

  /** Reads a count, followed by that many elements. */
  many<Element>(read: () => Element): Element[] {
    const elements: Element[] = [];
    for (let remaining = this.length(); remaining > 0; remaining--) elements.push(chargeElement(read()));
    return elements;
  }

  /** Reads a string that holds a nested structure, and returns a reader for it. */
  part(): PayloadReader {
    return new PayloadReader(this.string());
  }

  /** Advances by `count` bytes and returns the previous position. */
  #skip(count: number): number {
    if (this.#at + count > this.#bytes.length) {
      this.#missingBytes = this.#at + count - this.#bytes.length;
      throw truncatedError();
    }
    this.#at += count;
    return this.#at - count;
  }

  /**
   * Reads a length prefix. Its top two bits select a length of 6 bits (0), 14 bits (1), or 32 or 64 bits (2), or a
   * special string encoding (3).
   */
  #readLengthPrefix(): { readonly length: number; readonly encoding?: number } {
    const first = this.u8();
    const rest = first & 0x3f;
    switch (first >> 6) {
      case 0:
        return { length: rest };
      case 1:
        return { length: rest * 256 + this.u8() };
      case 2:
        return { length: this.big(first === length64Prefix ? 8 : 4) };
      default:
        return { length: 0, encoding: rest };
    }
  }
}

/** Decompresses LZF data, which consists of literal runs and back-references. */
function decompressLzf(compressedData: Uint8Array, outputBytes: number): Uint8Array {
  // Every byte is written below. Small results share a block, which costs the garbage collector far less.
  const block = Buffer.allocUnsafe(outputBytes);
  const result = new Uint8Array(block.buffer, block.byteOffset, outputBytes);
  let from = 0;
  let to = 0;
  const next = (): number => {
    if (from >= compressedData.length) throw truncatedError();
    return compressedData[from++]!;
  };
  while (from < compressedData.length) {
    const control = next();
    // If the top three bits are 0, `control + 1` literal bytes follow. Otherwise they hold the length of a
    // back-reference, which continues in the next byte if they are all set.
    if (control < 32) {
      if (from + control >= compressedData.length || to + control >= outputBytes) throw truncatedError();
      for (let count = 0; count <= control; count++) result[to++] = compressedData[from++]!;
      continue;
    }
    const lengthBits = control >> 5;
    const length = (lengthBits === 7 ? lengthBits + next() : lengthBits) + 2;
    const distance = ((control & 31) << 8) + next() + 1;
    if (distance > to || to + length > outputBytes) throw truncatedError();
    // Copy byte by byte, because a back-reference may overlap its own output.
    for (let count = 0; count < length; count++, to++) result[to] = result[to - distance]!;
  }
  if (to !== outputBytes) throw truncatedError();
  return result;
}
