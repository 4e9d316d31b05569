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
