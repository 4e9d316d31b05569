import {
  assert,
  type CollectionType,
  formatDouble,
  type ItemChunks,
  type ItemCursor,
  isLent,
  itemCursor,
  objectBytes,
  returnBuffer,
  spend,
  times,
  type ViewedBytes,
} from '#base';

/** A RESP simple string, such as `OK`. Must not contain a line break. */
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
  /** The exact text to send. Defaults to the result of `formatDouble`. */
  readonly text: string | undefined;

  constructor(value: number, text?: string) {
    this.value = value;
    this.text = text;
  }
}

/** Name-value pairs. Sent as a map in RESP3. RESP2 uses a flat array, or an array of pairs if `isNested` is set. */
export class RespMap {
  readonly pairs: readonly (readonly [RespReply, RespReply])[];
  readonly isNested: boolean;

  constructor(pairs: readonly (readonly [RespReply, RespReply])[], isNested = false) {
    this.pairs = pairs;
    this.isNested = isNested;
  }
}

/** An ordered list of pairs, such as members and scores. An array of pairs in RESP3, and a flat array in RESP2. */
export class RespPairs {
  readonly pairs: readonly (readonly [RespReply, RespReply])[];

  constructor(pairs: readonly (readonly [RespReply, RespReply])[]) {
    this.pairs = pairs;
  }
}

/** Distinct values in any order. A set in RESP3, and an array in RESP2. */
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

/** An out-of-band message. A push in RESP3, and an array in RESP2. */
export class RespPush {
  readonly items: readonly RespReply[];

  constructor(items: readonly RespReply[]) {
    this.items = items;
  }
}

/** The layout of a compound reply. `map` and `pairs` have two elements per item. */
export type RespShape = 'array' | 'set' | 'map' | 'pairs';

/** Receives the elements of a reply: for a client, for a script, or for an application's thread. */
export interface ElementWriter {
  bulk(source: ViewedBytes, from: number, to: number): void;
  double(value: number): void;
  /** Writes a number as a string, as RESP2 does for every double. */
  doubleText(value: number): void;
  /** Starts an array. Its elements follow. */
  array(count: number): void;
}

/**
 * The layouts of a reply of items. `flat` is an array with two elements per item in both protocol versions. `single`
 * is one item without an array around it.
 */
export type ItemsShape = RespShape | 'flat' | 'single';

/** Writes the reply elements for the selected item: two in a `map`, in `pairs` and in `flat`, and otherwise one. */
export interface ItemFormat {
  (item: ItemCursor, writer: ElementWriter): void;
  /** Counts the item's nested strings, if their number varies. */
  readonly countNested?: (item: ItemCursor) => number;
}

/** The growth of an item when it is written: two headers, or a score or stream ID as text. */
const itemOverheadBytes = 32;
/** The growth of a nested string when it is written. */
const nestedOverheadBytes = 8;

/** Items of a collection. They stay packed until the reply is written, so that an item costs no objects. */
export class RespItems {
  readonly shape: ItemsShape;
  readonly format: ItemFormat;
  readonly type: CollectionType;
  readonly count: number;
  readonly #chunks: ItemChunks;
  #bytes = -1;
  #isReleased = false;

  constructor(shape: ItemsShape, format: ItemFormat, type: CollectionType, count: number, chunks: ItemChunks) {
    this.shape = shape;
    this.format = format;
    this.type = type;
    this.count = count;
    this.#chunks = chunks;
  }

  get chunks(): ItemChunks {
    assert(!this.#isReleased, 'the items of a reply were used after their release');
    return this.#chunks;
  }

  /** The approximate memory usage of the reply, before or after it is written. */
  get bytes(): number {
    if (this.#bytes >= 0) return this.#bytes;
    let bytes = this.count * itemOverheadBytes;
    for (const chunk of this.chunks) bytes += isLent(chunk) ? chunk.buffer.byteLength : chunk.length;
    const { countNested } = this.format;
    if (countNested) this.each((item) => (bytes += countNested(item) * nestedOverheadBytes));
    this.#bytes = bytes;
    return bytes;
  }

  /** Returns lent chunks to the pool. Only the reply's last user may call this, and only `bytes` stays available. */
  release(): void {
    this.#bytes = this.bytes;
    this.#isReleased = true;
    for (const chunk of this.#chunks) returnBuffer(chunk);
  }

  each(visit: (item: ItemCursor) => void): void {
    for (const chunk of this.chunks) itemCursor.each(this.type, chunk, visit, undefined);
  }

  /** Writes the elements without the reply's header. If `nestsPairs` is set, each item of `pairs` is an array. */
  writeTo(writer: ElementWriter, nestsPairs: boolean): void {
    const { format } = this;
    if (nestsPairs && this.shape === 'pairs')
      this.each((item) => {
        writer.array(2);
        format(item, writer);
      });
    else for (const chunk of this.chunks) itemCursor.each(this.type, chunk, format, writer);
  }

  /** Splits the items into parts of at most `maxCount`, so that they can be written in steps. */
  *slices(maxCount: number): Generator<RespItems, void> {
    for (let rest of this.chunks)
      while (rest.length > 0) {
        let count = 0;
        const end = itemCursor.each(this.type, rest, () => count++, undefined, maxCount);
        yield new RespItems(this.shape, this.format, this.type, count, [rest.subarray(0, end)]);
        rest = rest.subarray(end);
      }
  }

  /** Returns the same reply with an object for each element, and charges the running request for the objects. */
  expand(): RespReply {
    const elements: RespReply[] = [];
    const open = [{ elements, count: Number.POSITIVE_INFINITY }];
    const add = (element: RespReply): void => {
      spend(objectBytes);
      while (open.at(-1)!.elements.length === open.at(-1)!.count) open.pop();
      open.at(-1)!.elements.push(element);
    };
    const writer: ElementWriter = {
      // Copy what a format has built in its scratch space.
      bulk: (source, from, to) =>
        add(source === itemCursor ? source.bytes.subarray(from, to) : source.bytes.slice(from, to)),
      double: (value) => add(new RespDouble(value)),
      doubleText: (value) => add(formatDouble(value)),
      array(count) {
        const nested: RespReply[] = [];
        add(nested);
        open.push({ elements: nested, count });
      },
    };
    this.writeTo(writer, /* nestsPairs */ false);
    if (this.shape === 'single') return elements[0];
    if (this.shape === 'array' || this.shape === 'flat') return elements;
    if (this.shape === 'set') return new RespSet(elements);
    const pairs = times(this.count, (at) => [elements[2 * at], elements[2 * at + 1]] as const);
    return this.shape === 'map' ? new RespMap(pairs) : new RespPairs(pairs);
  }
}

/** A large reply that has already been encoded incrementally for the client's protocol version. */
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

/** A RESP3 verbatim string. In RESP2, it is sent as a bulk string without the format prefix. */
export class RespVerbatim {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** The null array, which RESP2 distinguishes from the null string. */
export const nullArray: unique symbol = Symbol('null array');
/** Sends nothing. */
export const noReply: unique symbol = Symbol('no reply');

/** Any reply. Strings are sent as UTF-8 bulk strings, and `undefined` as null. RESP2 sends booleans as integers. */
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
  | RespItems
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
