import { putBytes, spend, times, utf8 } from '@dcache/base';
import {
  formatDouble,
  noReply,
  nullArray,
  ok,
  RespBigNumber,
  RespDouble,
  RespEncoded,
  RespError,
  RespMap,
  RespPairs,
  RespPush,
  RespReplies,
  type RespReply,
  RespSet,
  RespSimple,
  RespVerbatim,
} from '@dcache/protocol/commands';
import { textOf } from '../arguments.js';
import { overheadBytes } from '../reply-bytes.js';

/* The values that scripts exchange with this process. `lua/host.c` describes the format. */

const kinds = {
  string: 0x24, // $
  number: 0x3a, // :
  status: 0x2b, // +
  error: 0x2d, // -
  list: 0x2a, // *
  map: 0x25, // %
  set: 0x7e, // ~
  double: 0x2c, // ,
  bigNumber: 0x28, // (
  verbatim: 0x3d, // =
  true: 0x54, // T
  false: 0x46, // F
  null: 0x30, // 0
} as const;

const okBytes = utf8(ok.text);
const firstBytes = 65_536;
/** A larger buffer is released after its use. */
const mostKeptBytes = 1_048_576;

/** Encodes values for Lua in a buffer that it uses again. */
export class LuaWriter {
  #buffer = new Uint8Array(firstBytes);
  #view = new DataView(this.#buffer.buffer);
  #at = 0;

  /** The encoded values are its first `length` bytes. Valid until the next change. */
  get buffer(): Uint8Array {
    return this.#buffer;
  }

  get length(): number {
    return this.#at;
  }

  begin(): this {
    if (this.#buffer.length > mostKeptBytes) this.#use(new Uint8Array(firstBytes));
    this.#at = 0;
    return this;
  }

  word(value: number): this {
    this.#ensure(4);
    this.#view.setUint32(this.#at, value, true);
    this.#at += 4;
    return this;
  }

  /** Adds values that were encoded earlier. */
  encoded(bytes: Uint8Array): this {
    this.#ensure(bytes.length);
    putBytes(this.#buffer, this.#at, bytes);
    this.#at += bytes.length;
    return this;
  }

  strings(all: readonly Uint8Array[]): this {
    this.#head(kinds.list, all.length);
    for (const one of all) this.#bytes(kinds.string, one);
    return this;
  }

  /** Adds the value that `redis.call` returns for a reply, with the conversions of RESP2. */
  reply(reply: RespReply): this {
    if (reply instanceof Uint8Array) return this.#bytes(kinds.string, reply);
    if (typeof reply === 'string') return this.#text(kinds.string, reply);
    if (typeof reply === 'number' || typeof reply === 'bigint') return this.#number(Number(reply));
    if (typeof reply === 'boolean') return this.#number(reply ? 1 : 0);
    if (reply === undefined || reply === nullArray || reply === noReply) return this.#kind(kinds.false);
    if (reply instanceof RespSimple) return this.#text(kinds.status, reply.text);
    if (reply instanceof RespError) return this.#text(kinds.error, reply.message);
    if (reply instanceof RespDouble) return this.#text(kinds.string, formatDouble(reply.value));
    if (reply instanceof RespVerbatim) return this.#text(kinds.string, reply.text);
    if (reply instanceof RespBigNumber) return this.#text(kinds.string, reply.digits);
    if (reply instanceof RespMap && reply.isNested) return this.#replies(reply.pairs);
    if (reply instanceof RespMap || reply instanceof RespPairs) return this.#pairs(reply.pairs);
    // Only replies to clients are encoded in steps.
    if (reply instanceof RespEncoded) throw new Error('a script received an encoded reply');
    if (reply instanceof RespReplies) return this.#replies(reply.all);
    return this.#replies(reply instanceof RespPush || reply instanceof RespSet ? reply.items : reply);
  }

  /** The same with the conversions of RESP3, where a table names the type of its value. */
  typedReply(reply: RespReply): this {
    if (reply === undefined || reply === nullArray || reply === noReply) return this.#kind(kinds.null);
    if (reply instanceof RespDouble) return this.#field('double').#number(reply.value);
    if (reply instanceof RespBigNumber) return this.#field('big_number').#text(kinds.string, reply.digits);
    if (reply instanceof RespVerbatim) {
      this.#field('verbatim_string').#head(kinds.map, 2).#text(kinds.string, 'format').#text(kinds.string, 'txt');
      return this.#text(kinds.string, 'string').#text(kinds.string, reply.text);
    }
    if (reply instanceof RespMap) {
      this.#field('map').#head(kinds.map, reply.pairs.length);
      for (const [key, value] of reply.pairs) this.typedReply(key).typedReply(value);
      return this;
    }
    if (reply instanceof RespSet) {
      this.#field('set').#head(kinds.map, reply.items.length);
      for (const one of reply.items) this.typedReply(one).#kind(kinds.true);
      return this;
    }
    const list = reply instanceof RespPairs ? reply.pairs : reply instanceof RespReplies ? reply.all : reply;
    if (!Array.isArray(list)) return this.reply(reply);
    this.#head(kinds.list, list.length);
    for (const one of list) this.typedReply(one);
    return this;
  }

  /** Begins a table with one field. */
  #field(name: string): this {
    return this.#head(kinds.map, 1).#text(kinds.string, name);
  }

  #pairs(pairs: RespMap['pairs']): this {
    this.#head(kinds.list, 2 * pairs.length);
    for (const pair of pairs) this.reply(pair[0]).reply(pair[1]);
    return this;
  }

  #replies(all: readonly RespReply[]): this {
    this.#head(kinds.list, all.length);
    for (const one of all) this.reply(one);
    return this;
  }

  #kind(kind: number): this {
    this.#ensure(1);
    this.#buffer[this.#at++] = kind;
    return this;
  }

  #head(kind: number, count: number): this {
    this.#ensure(5);
    this.#buffer[this.#at] = kind;
    this.#view.setUint32(this.#at + 1, count, true);
    this.#at += 5;
    return this;
  }

  #number(value: number): this {
    this.#kind(kinds.number).#ensure(8);
    this.#view.setFloat64(this.#at, value, true);
    this.#at += 8;
    return this;
  }

  #bytes(kind: number, bytes: Uint8Array): this {
    this.#head(kind, bytes.length).#ensure(bytes.length);
    putBytes(this.#buffer, this.#at, bytes);
    this.#at += bytes.length;
    return this;
  }

  #text(kind: number, text: string): this {
    return this.#bytes(kind, text === ok.text ? okBytes : utf8(text));
  }

  #ensure(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#buffer.length) return;
    const larger = new Uint8Array(2 * needed);
    larger.set(this.#buffer.subarray(0, this.#at));
    this.#use(larger);
  }

  #use(buffer: Uint8Array<ArrayBuffer>): void {
    this.#buffer = buffer;
    this.#view = new DataView(buffer.buffer);
  }
}

/** Decodes the result of a script. The reply refers to parts of `bytes`. */
export function readResult(bytes: Uint8Array): RespReply {
  return new ResultReader(bytes).next();
}

const float = new DataView(new ArrayBuffer(8));

class ResultReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  next(): RespReply {
    spend(overheadBytes);
    switch (this.#bytes[this.#at++]) {
      case kinds.string:
        return this.#string();
      case kinds.number:
        return toInteger(this.#number());
      case kinds.double:
        return new RespDouble(this.#number());
      case kinds.status:
        return new RespSimple(this.#line());
      case kinds.error:
        return new RespError(textOf(this.#string()));
      case kinds.list:
        return this.#list();
      case kinds.map:
        return new RespMap(times(this.#count(), () => [this.next(), this.next()] as const));
      case kinds.set:
        return new RespSet(this.#list());
      case kinds.bigNumber:
        return new RespBigNumber(this.#line());
      case kinds.verbatim:
        return new RespVerbatim(textOf(this.#string()));
      default:
        return undefined;
    }
  }

  #list(): RespReply[] {
    const all: RespReply[] = [];
    for (let left = this.#count(); left > 0; left--) all.push(this.next());
    return all;
  }

  #count(): number {
    const bytes = this.#bytes;
    const at = this.#at;
    this.#at += 4;
    return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
  }

  #number(): number {
    float.setInt32(0, this.#count(), true);
    float.setInt32(4, this.#count(), true);
    return float.getFloat64(0, true);
  }

  #string(): Uint8Array {
    const length = this.#count();
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  #line(): string {
    return textOf(this.#string()).replace(/[\r\n]/g, ' ');
  }
}

/** Converts a double to a 64-bit integer like C. */
function toInteger(value: number): number | bigint {
  const whole = Math.trunc(value);
  if (Number.isSafeInteger(whole)) return whole === 0 ? 0 : whole;
  return Math.abs(whole) < 2 ** 63 ? BigInt(whole) : -(2n ** 63n);
}
