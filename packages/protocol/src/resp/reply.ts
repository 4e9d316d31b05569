import { flatten, fromLatin1, utf8 } from '@dcache/base';
import { formatDouble } from './double.js';

/** A simple string of the protocol, such as `OK`. Must not contain a line break. */
export class RespSimple {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** An error reply. The first word is the error code, such as `ERR` or `WRONGTYPE`. */
export class RespError extends Error {
  override readonly name = 'RespError';
}

/** A floating-point number. In RESP2 it is sent as text. */
export class RespDouble {
  readonly value: number;
  /** As it is sent. Undefined means 17 significant digits. */
  readonly text: string | undefined;

  constructor(value: number, text?: string) {
    this.value = value;
    this.text = text;
  }
}

/** Pairs of names and values. A map in RESP3. In RESP2, a flat array, or with `isNested` an array of pairs. */
export class RespMap {
  readonly pairs: readonly (readonly [RespReply, RespReply])[];
  readonly isNested: boolean;

  constructor(pairs: readonly (readonly [RespReply, RespReply])[], isNested = false) {
    this.pairs = pairs;
    this.isNested = isNested;
  }
}

/** Pairs in their order, such as members with their scores. An array of pairs in RESP3, and a flat array in RESP2. */
export class RespPairs {
  readonly pairs: readonly (readonly [RespReply, RespReply])[];

  constructor(pairs: readonly (readonly [RespReply, RespReply])[]) {
    this.pairs = pairs;
  }
}

/** Different values in any order. A set in RESP3, and an array in RESP2. */
export class RespSet {
  readonly items: readonly RespReply[];

  constructor(items: readonly RespReply[]) {
    this.items = items;
  }
}

/** An integer of any size, as digits. In RESP2 it is sent as text. */
export class RespBigNumber {
  readonly digits: string;

  constructor(digits: string) {
    this.digits = digits;
  }
}

/** A message that is not a response. A push in RESP3, and an array in RESP2. */
export class RespPush {
  readonly items: readonly RespReply[];

  constructor(items: readonly RespReply[]) {
    this.items = items;
  }
}

/** The elements that a compound reply has for each item. */
export type RespShape = 'array' | 'set' | 'map' | 'pairs';

/** A large reply that was encoded in steps, for the protocol version of its client. */
export class RespEncoded {
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;

  constructor(parts: readonly Uint8Array[]) {
    this.parts = parts;
    this.bytes = parts.reduce((sum, part) => sum + part.length, 0);
  }
}

/** Several consecutive replies to one command. */
export class RespReplies {
  readonly all: readonly RespReply[];

  constructor(all: readonly RespReply[]) {
    this.all = all;
  }
}

/** Text with its format. In RESP2, only the text is sent. */
export class RespVerbatim {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** The null value of an array, which differs from that of a string in RESP2. */
export const nullArray: unique symbol = Symbol('null array');
/** Sends nothing. */
export const noReply: unique symbol = Symbol('no reply');

/** A string becomes a bulk string in UTF-8, `undefined` a null value. A boolean is a number in RESP2. */
export type RespReply =
  | Uint8Array
  | string
  | number
  | bigint
  | boolean
  | undefined
  | readonly RespReply[]
  | RespSimple
  | RespError
  | RespDouble
  | RespMap
  | RespPairs
  | RespSet
  | RespBigNumber
  | RespPush
  | RespReplies
  | RespVerbatim
  | RespEncoded
  | typeof nullArray
  | typeof noReply;

export const ok: RespSimple = new RespSimple('OK');
export const queued: RespSimple = new RespSimple('QUEUED');

export type RespVersion = 2 | 3;

const lineEnd = '\r\n';
/** Larger values are not copied. */
const largeBytes = 16_384;

/** Encodes replies in order. Small ones are combined, so that all replies of one turn are sent in one write. */
export class RespReplyWriter {
  version: RespVersion = 2;
  #parts: Uint8Array[] = [];
  #text = '';
  #bytes = 0;

  /** Number of bytes that `take` would return. */
  get length(): number {
    return this.#bytes + this.#text.length;
  }

  write(reply: RespReply): void {
    if (reply instanceof Uint8Array) this.#bulk(reply);
    else if (typeof reply === 'string') this.#bulk(utf8(reply));
    else if (typeof reply === 'number' || typeof reply === 'bigint') this.#text += `:${reply}${lineEnd}`;
    else if (reply === undefined) this.#text += this.version === 3 ? `_${lineEnd}` : `$-1${lineEnd}`;
    else if (reply === nullArray) this.#text += this.version === 3 ? `_${lineEnd}` : `*-1${lineEnd}`;
    else if (typeof reply === 'boolean')
      this.#text += this.version === 3 ? `#${reply ? 't' : 'f'}${lineEnd}` : `:${Number(reply)}${lineEnd}`;
    else if (reply instanceof RespSimple) this.#text += `+${reply.text}${lineEnd}`;
    else if (reply instanceof RespError) this.#text += `-${toLatin1(reply.message)}${lineEnd}`;
    else if (reply instanceof RespReplies) for (const one of reply.all) this.write(one);
    else if (reply instanceof RespEncoded) this.#append(reply);
    else if (reply !== noReply) this.#writeCompound(reply);
  }

  /** Begins a compound reply with this number of items. Their elements follow with `writeItem`. */
  open(shape: RespShape, count: number): void {
    const isFlat = this.version === 2 && (shape === 'map' || shape === 'pairs');
    const kind = this.version === 3 ? { array: '*', set: '~', map: '%', pairs: '*' }[shape] : '*';
    this.#text += `${kind}${isFlat ? 2 * count : count}${lineEnd}`;
  }

  /** Writes the one or two elements of an item of a compound reply. */
  writeItem(shape: RespShape, elements: readonly RespReply[]): void {
    if (shape === 'pairs' && this.version === 3) this.write(elements);
    else for (const one of elements) this.write(one);
  }

  #append({ parts, bytes }: RespEncoded): void {
    this.#flushText();
    for (const part of parts) this.#parts.push(part);
    this.#bytes += bytes;
  }

  /** Returns and removes all bytes, in as few parts as possible. */
  take(): readonly Uint8Array[] {
    this.#flushText();
    const parts = this.#parts;
    this.#parts = [];
    this.#bytes = 0;
    return parts;
  }

  #writeCompound(
    reply: readonly RespReply[] | RespBigNumber | RespDouble | RespMap | RespPairs | RespPush | RespSet | RespVerbatim,
  ): void {
    if (reply instanceof RespDouble) {
      const text = reply.text ?? formatDouble(reply.value);
      if (this.version === 3) this.#text += `,${text}${lineEnd}`;
      else this.#bulk(utf8(text));
    } else if (reply instanceof RespVerbatim) {
      if (this.version === 2) return this.#bulk(utf8(reply.text));
      const text = utf8(`txt:${reply.text}`);
      this.#text += `=${text.length}${lineEnd}`;
      this.#raw(text);
      this.#text += lineEnd;
    } else if (reply instanceof RespMap && reply.isNested && this.version === 2) {
      this.write(reply.pairs);
    } else if (reply instanceof RespMap) {
      const { length } = reply.pairs;
      this.#text += this.version === 3 ? `%${length}${lineEnd}` : `*${2 * length}${lineEnd}`;
      for (const [name, value] of reply.pairs) {
        this.write(name);
        this.write(value);
      }
    } else if (reply instanceof RespPairs) {
      this.write(this.version === 3 ? reply.pairs : flatten(reply.pairs));
    } else if (reply instanceof RespSet) {
      this.#text += `${this.version === 3 ? '~' : '*'}${reply.items.length}${lineEnd}`;
      for (const item of reply.items) this.write(item);
    } else if (reply instanceof RespBigNumber) {
      if (this.version === 3) this.#text += `(${toLatin1(reply.digits)}${lineEnd}`;
      else this.#bulk(utf8(reply.digits));
    } else if (reply instanceof RespPush) {
      this.#text += `${this.version === 3 ? '>' : '*'}${reply.items.length}${lineEnd}`;
      for (const item of reply.items) this.write(item);
    } else {
      this.#text += `*${reply.length}${lineEnd}`;
      for (const item of reply) this.write(item);
    }
  }

  #bulk(value: Uint8Array): void {
    this.#text += `$${value.length}${lineEnd}`;
    this.#raw(value);
    this.#text += lineEnd;
  }

  #raw(value: Uint8Array): void {
    if (value.length < largeBytes) {
      // As Latin-1 text, bytes keep their values. Strings can grow without a copy each time.
      this.#text += fromLatin1(value);
      return;
    }
    this.#flushText();
    this.#parts.push(value);
    this.#bytes += value.length;
  }

  #flushText(): void {
    if (this.#text === '') return;
    const bytes = fromText(this.#text);
    this.#parts.push(bytes);
    this.#bytes += bytes.length;
    this.#text = '';
  }
}

/** Encodes one reply. */
export function encodeRespReply(reply: RespReply, version: RespVersion): Uint8Array {
  const writer = new RespReplyWriter();
  writer.version = version;
  writer.write(reply);
  return Buffer.concat(writer.take());
}

function fromText(text: string): Uint8Array {
  return Buffer.from(text, 'latin1');
}

/** An error is a single line, but its text may come from a client. */
function toLatin1(message: string): string {
  return fromLatin1(utf8(message.replace(/[\r\n]/g, ' ')));
}
