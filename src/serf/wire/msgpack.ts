import { ByteWriter } from '#base';
import { decodeText, encodeText } from './text.ts';

/*
 * The msgpack type bytes used in this file, in hexadecimal. The "fix" formats store the value or size in the type byte.
 *
 *     00..7f  positive fixint     c0      nil               cc..cf  uint 8/16/32/64
 *     80..8f  fixmap              c2, c3  false, true       d0..d3  int 8/16/32/64
 *     90..9f  fixarray            c4..c6  bin 8/16/32       d9..db  str 8/16/32
 *     a0..bf  fixstr              ca, cb  float 32/64       dc, dd  array 16/32
 *     e0..ff  negative fixint                               de, df  map 16/32
 */

/** Thrown for data that is not valid in the wire format. */
export class WireError extends Error {
  override readonly name: string = 'WireError';
}

/** The peer has a different label, or its encryption does not match the keyring. */
export class MismatchError extends WireError {
  readonly reason: 'label' | 'key';

  constructor(reason: 'label' | 'key', message: string) {
    super(message);
    this.reason = reason;
  }
}

/**
 * The input ends in the middle of a value. On a stream, wait for more data. For a datagram, this means it is truncated.
 */
export class TruncatedError extends WireError {
  override readonly name: string = 'TruncatedError';
  /** The total number of bytes that are needed before another attempt can succeed. */
  readonly neededBytes: number;

  constructor(message: string, neededBytes: number) {
    super(message);
    this.neededBytes = neededBytes;
  }
}

/** Maximum nesting depth of a skipped value. */
const maxDepth = 32;
/** Maximum number of keys in a struct, and of skipped values in a message. Real structs have at most eleven keys. */
const maxKeys = 256;
const maxSkipped = 16_384;

/**
 * Writes msgpack as Serf's old Go codec does: strings and bytes in the "raw" format (`a0..bf da db`), and integers in
 * the fewest bytes. Callers write struct keys in sorted order.
 */
export class MsgpackWriter {
  readonly #out: ByteWriter;

  constructor(out: ByteWriter = new ByteWriter()) {
    this.#out = out;
  }

  get length(): number {
    return this.#out.length;
  }

  /** Returns a copy of the written bytes. */
  copy(): Uint8Array {
    return this.#out.copy();
  }

  /** Writes a byte outside of msgpack, such as the type of a message. */
  u8(value: number): this {
    this.#out.u8(value);
    return this;
  }

  /** Writes bytes outside of msgpack. */
  verbatim(bytes: Uint8Array): this {
    this.#out.raw(bytes);
    return this;
  }

  nil(): this {
    this.#out.u8(0xc0);
    return this;
  }

  bool(value: boolean): this {
    this.#out.u8(value ? 0xc3 : 0xc2);
    return this;
  }

  int(value: number): this {
    const out = this.#out;
    if (value >= 0) {
      if (value < 0x80) out.u8(value);
      else if (value < 0x100) out.u8(0xcc).u8(value);
      else if (value < 0x1_0000) out.u8(0xcd).u16(value);
      else if (value < 0x1_0000_0000) out.u8(0xce).u32(value);
      else out.u8(0xcf).u64(value);
    } else if (value >= -0x20) out.u8(value & 0xff);
    else if (value >= -0x80) out.u8(0xd0).u8(value & 0xff);
    else if (value >= -0x8000) out.u8(0xd1).u16(value & 0xffff);
    else if (value >= -0x8000_0000) out.u8(0xd2).u32(value >>> 0);
    else throw new WireError(`integer ${value} is too small to encode`);
    return this;
  }

  float(value: number): this {
    this.#out.u8(0xcb).f64(value);
    return this;
  }

  /** Writes bytes as a msgpack string, with a type and length. */
  raw(bytes: Uint8Array): this {
    const { length } = bytes;
    if (length < 32) this.#out.u8(0xa0 | length);
    else if (length < 0x1_0000) this.#out.u8(0xda).u16(length);
    else this.#out.u8(0xdb).u32(length);
    this.#out.raw(bytes);
    return this;
  }

  /** Writes a Go byte slice. An empty one is written as nil, as in Go. */
  bytes(bytes: Uint8Array): this {
    return bytes.length === 0 ? this.nil() : this.raw(bytes);
  }

  text(text: string): this {
    return this.raw(encodeText(text));
  }

  map(size: number): this {
    if (size < 16) this.#out.u8(0x80 | size);
    else if (size < 0x1_0000) this.#out.u8(0xde).u16(size);
    else this.#out.u8(0xdf).u32(size);
    return this;
  }

  array(length: number): this {
    if (length < 16) this.#out.u8(0x90 | length);
    else if (length < 0x1_0000) this.#out.u8(0xdc).u16(length);
    else this.#out.u8(0xdd).u32(length);
    return this;
  }
}

/**
 * Reads msgpack values sequentially. Also accepts the formats that newer peers use: `d9`, `c4..c6`, and signed
 * encodings of positive numbers. Integers beyond 2^53 are rejected. Returned byte arrays are views of the input, so
 * copy them before retaining them.
 */
export class MsgpackReader {
  // jscpd:ignore-start  Starts like `ByteReader`, but cannot share its private fields.
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at: number;
  #skippedValueCount = 0;

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#at = at;
  }

  get offset(): number {
    return this.#at;
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  // jscpd:ignore-end

  u8(): number {
    return this.#bytes[this.#advance(1)]!;
  }

  /** Reads `length` bytes outside of msgpack. */
  verbatim(length: number): Uint8Array {
    const at = this.#advance(length);
    return this.#bytes.subarray(at, at + length);
  }

  /** Returns whether the next value is nil, and skips it in that case. */
  nil(): boolean {
    if (this.#peek() !== 0xc0) return false;
    this.#at++;
    return true;
  }

  bool(): boolean {
    const type = this.u8();
    if (type === 0xc3) return true;
    if (type === 0xc2 || type === 0xc0) return false;
    throw this.#unexpected('a boolean', type);
  }

  int(): number {
    const type = this.u8();
    if (type < 0x80) return type;
    if (type >= 0xe0) return type - 0x100;
    switch (type) {
      case 0xc0:
        return 0;
      case 0xcc:
        return this.u8();
      case 0xcd:
        return this.#view.getUint16(this.#advance(2));
      case 0xce:
        return this.#view.getUint32(this.#advance(4));
      case 0xcf:
      case 0xd3: {
        const at = this.#advance(8);
        const value = type === 0xcf ? this.#view.getBigUint64(at) : this.#view.getBigInt64(at);
        const number = Number(value);
        if (!Number.isSafeInteger(number))
          throw new WireError(`the integer at offset ${at - 1} is outside the safe integer range`);
        return number;
      }
      case 0xd0:
        return this.#view.getInt8(this.#advance(1));
      case 0xd1:
        return this.#view.getInt16(this.#advance(2));
      case 0xd2:
        return this.#view.getInt32(this.#advance(4));
      default:
        throw this.#unexpected('an integer', type);
    }
  }

  /** Reads an integer from 0 to `max`. */
  uint(max: number): number {
    const value = this.int();
    if (value < 0 || value > max)
      throw new WireError(`the integer before offset ${this.#at} must be from 0 to ${max}, got ${value}`);
    return value;
  }

  float(): number {
    const type = this.#peek();
    if (type === 0xcb) return this.#view.getFloat64(this.#advance(9) + 1);
    if (type === 0xca) return this.#view.getFloat32(this.#advance(5) + 1);
    return this.int();
  }

  /** Reads the bytes of any string or binary format. Nil is empty. */
  raw(): Uint8Array {
    const type = this.u8();
    if (type >= 0xa0 && type <= 0xbf) return this.verbatim(type & 0x1f);
    switch (type) {
      case 0xc0:
        return this.verbatim(0);
      case 0xc4:
      case 0xd9:
        return this.verbatim(this.u8());
      case 0xc5:
      case 0xda:
        return this.verbatim(this.#view.getUint16(this.#advance(2)));
      case 0xc6:
      case 0xdb:
        return this.verbatim(this.#view.getUint32(this.#advance(4)));
      default:
        throw this.#unexpected('a string or bytes', type);
    }
  }

  text(): string {
    return decodeText(this.raw());
  }

  /** Starts a map, and returns its number of entries. Nil is empty. */
  map(): number {
    const type = this.u8();
    if (type >= 0x80 && type <= 0x8f) return type & 0x0f;
    if (type === 0xc0) return 0;
    if (type === 0xde) return this.#view.getUint16(this.#advance(2));
    if (type === 0xdf) return this.#view.getUint32(this.#advance(4));
    throw this.#unexpected('a map', type);
  }

  /** Starts an array, and returns its number of elements. Nil is empty. */
  array(): number {
    const type = this.u8();
    if (type >= 0x90 && type <= 0x9f) return type & 0x0f;
    if (type === 0xc0) return 0;
    if (type === 0xdc) return this.#view.getUint16(this.#advance(2));
    if (type === 0xdd) return this.#view.getUint32(this.#advance(4));
    throw this.#unexpected('an array', type);
  }

  /** Reads a struct. For each key, `field` reads the value and returns true, or returns false to skip it. */
  struct(field: (key: string) => boolean): void {
    const size = this.map();
    if (size > maxKeys) throw new WireError(`struct has ${size} keys; the limit is ${maxKeys}`);
    for (let i = 0; i < size; i++) if (!field(this.text())) this.skip();
  }

  /** Skips one value of any type. */
  skip(depth = 0): void {
    if (depth > maxDepth)
      throw new WireError(`values are nested more than ${maxDepth} levels deep at offset ${this.#at}`);
    if (++this.#skippedValueCount > maxSkipped)
      throw new WireError(`message has more than ${maxSkipped} unrecognized values`);
    // The branches handle, in order: fixints, maps, arrays, strings and binary, nil and booleans, floats, and integers.
    const type = this.#peek();
    if (type < 0x80 || type >= 0xe0) this.#at++;
    else if (type <= 0x8f || type === 0xde || type === 0xdf) {
      for (let left = 2 * this.map(); left > 0; left--) this.skip(depth + 1);
    } else if (type <= 0x9f || type === 0xdc || type === 0xdd) {
      for (let left = this.array(); left > 0; left--) this.skip(depth + 1);
    } else if (type <= 0xbf || (type >= 0xd9 && type <= 0xdb) || (type >= 0xc4 && type <= 0xc6)) this.raw();
    else if (type === 0xc0 || type === 0xc2 || type === 0xc3) this.#at++;
    else if (type === 0xca || type === 0xcb) this.float();
    else if (type >= 0xcc && type <= 0xd3) {
      // The value is not used, so it may exceed 2^53. The type's low two bits select 1, 2, 4 or 8 bytes.
      this.#advance(1 + 2 ** (type & 0x03));
    } else throw this.#unexpected('a value', type);
  }

  #peek(): number {
    if (this.#at >= this.#bytes.length)
      throw new TruncatedError(`unexpected end of data at offset ${this.#at}`, this.#at + 1);
    return this.#bytes[this.#at]!;
  }

  /** Consumes `length` bytes and returns their offset. */
  #advance(length: number): number {
    if (this.#bytes.length - this.#at < length)
      throw new TruncatedError(
        `expected ${length} bytes at offset ${this.#at}, but only ${this.#bytes.length - this.#at} are left`,
        this.#at + length,
      );
    const at = this.#at;
    this.#at += length;
    return at;
  }

  #unexpected(expectedKind: string, type: number): WireError {
    return new WireError(`expected ${expectedKind} at offset ${this.#at - 1}, got type ${hex(type)}`);
  }
}

function hex(byte: number): string {
  return `0x${byte.toString(16).padStart(2, '0')}`;
}
