import { copyViewed, putBytes, utf8, type ViewedBytes } from '#base';

/*
 * Values for a script. Each begins with its kind. Lengths and counts are u32, numbers are f64, both little-endian:
 *
 *   string, status, error    length | bytes
 *   number                   value
 *   list                     count | count x value
 *   table                    count | count x (key | value)
 *   true, false, null        nothing
 */
export const Kind = {
  string: 0,
  status: 1,
  error: 2,
  number: 3,
  list: 4,
  table: 5,
  true: 6,
  false: 7,
  null: 8,
} as const;

const okBytes = utf8('OK');
/** A kind, followed by a 32-bit length or count. */
const headerBytes = 5;
const numberBytes = 8;
const initialBytes = 65_536;
/** A buffer larger than this is released instead of being reused. */
const maxKeptBytes = 1_048_576;

/**
 * Encodes values for Lua in a reusable buffer. The host can therefore return values without calling into Lua, and can
 * save the encoded bytes to write them again later with `encoded`.
 */
export class LuaWriter {
  #buffer = new Uint8Array(initialBytes);
  #view = new DataView(this.#buffer.buffer);
  #length = 0;

  /** The buffer whose first `length` bytes hold the encoded values. Valid until the next write. */
  get buffer(): Uint8Array {
    return this.#buffer;
  }

  get length(): number {
    return this.#length;
  }

  /** Discards the encoded values, so that the buffer can be reused. */
  begin(): this {
    if (this.#buffer.length > maxKeptBytes) this.#setBuffer(new Uint8Array(initialBytes));
    this.#length = 0;
    return this;
  }

  /** Adds values that were encoded earlier. */
  encoded(bytes: Uint8Array): this {
    this.reserve(bytes.length);
    putBytes(this.#buffer, this.#length, bytes);
    this.#length += bytes.length;
    return this;
  }

  string(value: Uint8Array | string): this {
    return this.#writeBytes(Kind.string, typeof value === 'string' ? utf8(value) : value);
  }

  /** Writes a range of bytes as a string. */
  stringAt(source: ViewedBytes, from: number, to: number): void {
    this.#writeHeader(Kind.string, to - from).reserve(to - from);
    this.#length = copyViewed(source, from, { bytes: this.#buffer, view: this.#view }, this.#length, to - from);
  }

  /** Writes a status reply, which the script sees as `{ ok = text }`. */
  status(text: string): this {
    return this.#writeBytes(Kind.status, text === 'OK' ? okBytes : utf8(text));
  }

  /** Writes an error reply, which the script sees as `{ err = text }`. */
  error(text: string): this {
    return this.#writeBytes(Kind.error, utf8(text));
  }

  number(value: number): this {
    this.#writeKind(Kind.number).reserve(numberBytes);
    this.#view.setFloat64(this.#length, value, /* littleEndian */ true);
    this.#length += numberBytes;
    return this;
  }

  boolean(isTrue: boolean): this {
    return this.#writeKind(isTrue ? Kind.true : Kind.false);
  }

  /** Writes a null, which the script sees as `nil` after `redis.setresp(3)`. */
  null(): this {
    return this.#writeKind(Kind.null);
  }

  /** Starts a list. Write its `count` items next. */
  list(count: number): this {
    return this.#writeHeader(Kind.list, count);
  }

  /** Starts a table. Write its `count` key-value pairs next. */
  table(count: number): this {
    return this.#writeHeader(Kind.table, count);
  }

  #writeKind(kind: number): this {
    this.reserve(1);
    this.#buffer[this.#length++] = kind;
    return this;
  }

  #writeHeader(kind: number, count: number): this {
    this.reserve(headerBytes);
    this.#buffer[this.#length] = kind;
    this.#view.setUint32(this.#length + 1, count, /* littleEndian */ true);
    this.#length += headerBytes;
    return this;
  }

  #writeBytes(kind: number, bytes: Uint8Array): this {
    return this.#writeHeader(kind, bytes.length).encoded(bytes);
  }

  /** Makes room for `bytes` more bytes. One call before a long list avoids growing the buffer repeatedly. */
  reserve(bytes: number): void {
    const needed = this.#length + bytes;
    if (needed <= this.#buffer.length) return;
    const larger = new Uint8Array(2 * needed);
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#setBuffer(larger);
  }

  #setBuffer(buffer: Uint8Array<ArrayBuffer>): void {
    this.#buffer = buffer;
    this.#view = new DataView(buffer.buffer);
  }
}
