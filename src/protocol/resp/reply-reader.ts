import { nullArray, RespBigNumber, RespDouble, RespMap, RespSet, RespVerbatim } from './reply.ts';
import { Kind } from './reply-kind.ts';
import { ServerError, type ServerReply, toReply } from './server-reply.ts';

const lineFeed = 0x0a;
const letterT = 0x74;
const minusSign = 0x2d;
const digitZero = 0x30;
const crlfBytes = 2;
const noBytes = Buffer.alloc(0);

/** An array, set or map that is still waiting for elements. */
interface PartialAggregate {
  readonly kind: number;
  readonly items: ServerReply[];
  missingCount: number;
}

/** The approximate memory overhead per element, in bytes. */
const elementBytes = 32;

/**
 * Parses RESP2 and RESP3 replies from chunks of any size, in linear time. Bulk strings are views of the received
 * chunks. A reply that exceeds the size limit is skipped and replaced with a `ServerError`.
 */
export class ReplyReader {
  #bytes: Buffer = noBytes;
  #at = 0;
  /** The chunks of an incomplete element, buffered until they total `#neededBytes`. */
  #pendingChunks: Buffer[] = [];
  #pendingBytes = 0;
  #neededBytes = 0;
  readonly #openAggregates: PartialAggregate[] = [];
  readonly #maxBytes: number;
  /** The memory used by the current reply so far. */
  #replyBytes = 0;
  /** The remaining bytes of an oversized string that is being skipped. */
  #bytesToSkip = 0;

  constructor(maxBytes: number = Number.POSITIVE_INFINITY) {
    this.#maxBytes = maxBytes;
  }

  /** Adds received bytes. Call `next` until it returns undefined before you push another chunk. */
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
      this.#countElement(item instanceof Uint8Array ? item.length : 0);
      const isTooLarge = this.#replyBytes > this.#maxBytes;
      let value = item;
      let parent = this.#openAggregates.at(-1);
      // An array that was just opened is not an element yet.
      if (parent && value === parent.items) continue;
      // Add the value to its parent, and close every aggregate that this completes. An oversized reply keeps no items.
      while (parent) {
        if (isTooLarge) parent.items.length = 0;
        else parent.items.push(value);
        if (--parent.missingCount > 0) break;
        this.#openAggregates.pop();
        value = buildAggregate(parent);
        parent = this.#openAggregates.at(-1);
      }
      if (parent) continue;
      this.#replyBytes = 0;
      return isTooLarge ? this.#tooLargeError() : value;
    }
  }

  /** Adds an element to the size of the current reply. */
  #countElement(bytes: number): void {
    this.#replyBytes += bytes + elementBytes;
  }

  #tooLargeError(): ServerError {
    return new ServerError(
      `ERR the engine ran the command, but its reply exceeds ${this.#maxBytes} bytes; request fewer keys or items`,
    );
  }

  /** Skips part of an oversized string. Returns null at its end, or undefined if more input is needed. */
  #skip(): null | undefined {
    const count = Math.min(this.#bytesToSkip, this.#bytes.length - this.#at);
    this.#at += count;
    this.#bytesToSkip -= count;
    return this.#bytesToSkip === 0 ? null : this.#awaitInput();
  }

  /** Reads a scalar, or opens an aggregate and returns its still empty `items`. Undefined if more input is needed. */
  #readElement(): ServerReply | undefined {
    if (this.#bytesToSkip > 0) return this.#skip();
    const bytes = this.#bytes;
    const at = this.#at;
    const end = at < bytes.length ? bytes.indexOf(lineFeed, at) : -1;
    if (end === -1) return this.#awaitInput();
    const kind = bytes[at];
    if (kind === Kind.bulk || kind === Kind.verbatim) return this.#readString(kind, end);
    this.#at = end + 1;
    switch (kind) {
      case Kind.integer: {
        const value = parseDecimal(bytes, at + 1, end - 1);
        return Number.isSafeInteger(value) ? value : BigInt(bytes.toString('latin1', at + 1, end - 1));
      }
      case Kind.simple:
        return bytes.toString('utf8', at + 1, end - 1);
      case Kind.error:
        return new ServerError(bytes.toString('utf8', at + 1, end - 1));
      case Kind.array:
      case Kind.map:
      case Kind.set: {
        const missingCount = parseDecimal(bytes, at + 1, end - 1) * (kind === Kind.map ? 2 : 1);
        if (missingCount < 0) return nullArray;
        const aggregate: PartialAggregate = { kind, items: [], missingCount };
        if (missingCount === 0) return buildAggregate(aggregate);
        this.#openAggregates.push(aggregate);
        return aggregate.items;
      }
      case Kind.null:
        return null;
      case Kind.boolean:
        return bytes[at + 1] === letterT;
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

  /** Reads a bulk or verbatim string whose length line runs from `#at` to the line feed at `lineEnd`. */
  #readString(kind: number, lineEnd: number): ServerReply | undefined {
    const bytes = this.#bytes;
    const length = parseDecimal(bytes, this.#at + 1, lineEnd - 1);
    const begin = lineEnd + 1;
    if (length < 0) {
      this.#at = begin;
      return null;
    }
    if (this.#replyBytes + length > this.#maxBytes) {
      this.#countElement(length);
      this.#at = begin;
      this.#bytesToSkip = length + crlfBytes;
      return this.#skip();
    }
    const end = begin + length;
    if (end + crlfBytes > bytes.length) return this.#awaitInput(end + crlfBytes - this.#at);
    this.#at = end + crlfBytes;
    // Verbatim text begins with its format, such as `txt:`.
    if (kind === Kind.verbatim) return new RespVerbatim(bytes.toString('utf8', begin + 'txt:'.length, end));
    return bytes.subarray(begin, end);
  }

  /** Buffers the rest of the chunk until `neededBytes` bytes are available, or by default until the next chunk. */
  #awaitInput(neededBytes = 0): undefined {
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
function buildAggregate({ kind, items }: PartialAggregate): ServerReply {
  if (kind === Kind.set) return new RespSet(items.map(toReply));
  if (kind !== Kind.map) return items;
  const replies = items.map(toReply);
  return new RespMap(Array.from({ length: items.length / 2 }, (_, at) => [replies[2 * at], replies[2 * at + 1]]));
}

function doubleOf(text: string): number {
  if (!/^-?inf/.test(text)) return Number(text);
  return text[0] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}

/** Parses a decimal integer. The result is exact only if it is a safe integer. */
function parseDecimal(bytes: Buffer, from: number, to: number): number {
  const isNegative = bytes[from] === minusSign;
  let value = 0;
  for (let at = isNegative ? from + 1 : from; at < to; at++) value = value * 10 + (bytes[at]! - digitZero);
  return isNegative ? -value : value;
}
