import { nullArray, RespBigNumber, RespDouble, RespMap, RespSet, RespVerbatim } from './reply.js';
import { Kind } from './reply-kind.js';
import { ServerError, type ServerReply, toReply } from './server-reply.js';

const lineFeed = 0x0a;
const noBytes = Buffer.alloc(0);

/** An array whose elements have not all arrived. */
interface PartialAggregate {
  readonly kind: number;
  readonly items: ServerReply[];
  missing: number;
}

/** The approximate memory of an element without its content, in bytes. */
const elementBytes = 32;

/**
 * Reads replies of RESP2 and RESP3 from chunks of any size, in linear time. Bulk strings are views of the received
 * chunks. A reply above the limit is skipped, and a `ServerError` takes its place.
 */
export class ReplyReader {
  #bytes: Buffer = noBytes;
  #at = 0;
  /** Chunks of an element that is incomplete, and the size at which it can be complete. */
  #pendingChunks: Buffer[] = [];
  #pendingBytes = 0;
  #neededBytes = 0;
  readonly #open: PartialAggregate[] = [];
  readonly #maxBytes: number;
  /** The memory that the current reply needs so far. */
  #replyBytes = 0;
  /** The rest of a string that is skipped, in bytes. */
  #skippedBytes = 0;

  constructor(maxBytes: number = Number.POSITIVE_INFINITY) {
    this.#maxBytes = maxBytes;
  }

  push(chunk: Buffer): void {
    if (this.#pendingBytes === 0) {
      this.#bytes = chunk;
      this.#at = 0;
      return;
    }
    this.#pendingChunks.push(chunk);
    this.#pendingBytes += chunk.length;
    if (this.#pendingBytes < this.#neededBytes) return;
    this.#bytes = Buffer.concat(this.#pendingChunks, this.#pendingBytes);
    this.#at = 0;
    this.#pendingChunks = [];
    this.#pendingBytes = 0;
  }

  /** Returns the next complete reply, or undefined if more input is needed. Throws on invalid input. */
  next(): ServerReply | undefined {
    for (;;) {
      const item = this.#readElement();
      if (item === undefined) return undefined;
      const isTooLarge = this.#count(item instanceof Uint8Array ? item.length : 0);
      let value = item;
      let top = this.#open.at(-1);
      // An array that was just opened is not an element yet.
      if (top && value === top.items) continue;
      while (top) {
        if (isTooLarge) top.items.length = 0;
        else top.items.push(value);
        if (--top.missing > 0) break;
        this.#open.pop();
        value = compound(top);
        top = this.#open.at(-1);
      }
      if (top) continue;
      this.#replyBytes = 0;
      return isTooLarge ? this.#tooLarge() : value;
    }
  }

  /** Counts an element. Returns whether the reply exceeds the limit. */
  #count(bytes: number): boolean {
    this.#replyBytes += bytes + elementBytes;
    return this.#replyBytes > this.#maxBytes;
  }

  #tooLarge(): ServerError {
    return new ServerError(
      `ERR the engine ran the command, but its reply exceeds ${this.#maxBytes} bytes; request fewer keys or items`,
    );
  }

  /** Skips part of an oversized string. Returns null at its end, or undefined if more input is needed. */
  #skip(): null | undefined {
    const count = Math.min(this.#skippedBytes, this.#bytes.length - this.#at);
    this.#at += count;
    this.#skippedBytes -= count;
    return this.#skippedBytes === 0 ? null : this.#wait(0);
  }

  #readElement(): ServerReply | undefined {
    if (this.#skippedBytes > 0) return this.#skip();
    const bytes = this.#bytes;
    const at = this.#at;
    const end = at < bytes.length ? bytes.indexOf(lineFeed, at) : -1;
    if (end === -1) return this.#wait(0);
    const kind = bytes[at];
    if (kind === Kind.bulk || kind === Kind.verbatim) {
      const length = integerOf(bytes, at + 1, end - 1);
      const begin = end + 1;
      if (length >= 0 && this.#replyBytes + length > this.#maxBytes) {
        this.#count(length);
        this.#at = begin;
        this.#skippedBytes = length + 2;
        return this.#skip();
      }
      if (length >= 0 && begin + length + 2 > bytes.length) return this.#wait(begin - at + length + 2);
      this.#at = length < 0 ? begin : begin + length + 2;
      if (length < 0) return null;
      // Verbatim text begins with its format, such as `txt:`.
      if (kind === Kind.verbatim) return new RespVerbatim(bytes.toString('utf8', begin + 4, begin + length));
      return bytes.subarray(begin, begin + length);
    }
    this.#at = end + 1;
    switch (kind) {
      case Kind.integer: {
        const value = integerOf(bytes, at + 1, end - 1);
        return Number.isSafeInteger(value) ? value : BigInt(bytes.toString('latin1', at + 1, end - 1));
      }
      case Kind.simple:
        return bytes.toString('utf8', at + 1, end - 1);
      case Kind.error:
        return new ServerError(bytes.toString('utf8', at + 1, end - 1));
      case Kind.array:
      case Kind.map:
      case Kind.set: {
        const missing = integerOf(bytes, at + 1, end - 1) * (kind === Kind.map ? 2 : 1);
        if (missing < 0) return nullArray;
        const open: PartialAggregate = { kind, items: [], missing };
        if (missing === 0) return compound(open);
        this.#open.push(open);
        return open.items;
      }
      case Kind.null:
        return null;
      case Kind.boolean:
        return bytes[at + 1] === 0x74;
      case Kind.double: {
        // Keep the original text, because Redis versions format doubles differently.
        const text = bytes.toString('latin1', at + 1, end - 1);
        return new RespDouble(doubleOf(text), text);
      }
      case Kind.bigNumber:
        return new RespBigNumber(bytes.toString('latin1', at + 1, end - 1));
      default:
        throw new Error(`the server sent an invalid reply type byte ${kind}`);
    }
  }

  /** Keeps the rest of the chunk until the element can be complete. */
  #wait(neededBytes: number): undefined {
    if (this.#at < this.#bytes.length) {
      this.#pendingChunks = [this.#bytes.subarray(this.#at)];
      this.#pendingBytes = this.#bytes.length - this.#at;
      this.#neededBytes = neededBytes;
    }
    this.#bytes = noBytes;
    this.#at = 0;
    return undefined;
  }
}

/** Builds an array, set or map once all its elements have arrived. */
function compound({ kind, items }: PartialAggregate): ServerReply {
  if (kind === Kind.set) return new RespSet(items.map(toReply));
  if (kind !== Kind.map) return items;
  const replies = items.map(toReply);
  return new RespMap(Array.from({ length: items.length / 2 }, (_, at) => [replies[2 * at], replies[2 * at + 1]]));
}

function doubleOf(text: string): number {
  return /^-?inf/.test(text) ? (text[0] === '-' ? -1 : 1) * Number.POSITIVE_INFINITY : Number(text);
}

/** Exact up to 2^53. A larger result is not a safe integer. */
function integerOf(bytes: Buffer, from: number, to: number): number {
  const isNegative = bytes[from] === 0x2d;
  let value = 0;
  for (let at = isNegative ? from + 1 : from; at < to; at++) value = value * 10 + bytes[at]! - 0x30;
  return isNegative ? -value : value;
}
