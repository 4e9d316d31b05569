import { concatBytes, lendBuffer, maxEagerBytes, returnBuffer, tie } from '#base';

/**
 * An invalid request. The connection must be closed after the error reply, because the start of the next request is
 * unknown.
 */
export class RespProtocolError extends Error {
  override readonly name = 'RespProtocolError';

  constructor(reason: string) {
    super(`Protocol error: ${reason}`);
  }
}

/** A command that exceeds a limit. It was skipped, and the reader continues with the next one. */
export class RespTooLargeError extends Error {
  override readonly name = 'RespTooLargeError';
  /** The length of the longest oversized argument, or 0 if the command only has too many arguments. */
  readonly argumentBytes: number;

  constructor(argumentBytes: number) {
    super(`the command is too large or has too many arguments (longest skipped argument: ${argumentBytes} bytes)`);
    this.argumentBytes = argumentBytes;
  }
}

export interface RespRequestLimits {
  /** Maximum size of one argument in bytes. */
  readonly maxArgumentBytes: number;
  /** Maximum size of all arguments of one command in bytes. */
  readonly maxCommandBytes: number;
  /** Maximum number of arguments per command. Defaults to the reader's hard limit of 1,048,576. */
  readonly maxArguments?: number;
}

/** Maximum length of a line: an inline command, a count or a length. */
const maxLineBytes = 65_536;
const maxArguments = 1_048_576;
/** Oversized arguments up to this length are skipped. Longer ones close the connection, as in Redis. */
const maxSkippedBytes = 536_870_912;
/** The approximate memory overhead per argument. */
const argumentOverheadBytes = 100;
/** The most argument slots that are allocated up front. The array grows as further arguments arrive. */
const maxAllocatedArguments = 16;
/** Limits for a client that is not authenticated. Sufficient for AUTH and HELLO. */
const maxUnauthenticatedArguments = 10;
const maxUnauthenticatedBytes = 16_384;

/** Up to this many bytes around a large argument are copied, so that their chunks can go back to the buffer pool. */
const maxCopiedBytes = 1_024;

const noArguments: Uint8Array[] = [];

const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const crlfBytes = 2;
const minusSign = 0x2d;
const digitZero = 0x30;
const star = 0x2a;
const dollar = 0x24;
const doubleQuote = 0x22;
const singleQuote = 0x27;
const backslash = 0x5c;

/**
 * Splits a stream of bytes into commands, which are arrays of arguments or inline commands (the RESP specification).
 * Memory is allocated only as bytes arrive, regardless of the length that the client declares.
 *
 * Arguments are views of the received bytes, or of a copy if the command arrived in several parts. Copy a small
 * argument to keep it. A large argument may be a view of a buffer lent by the buffer pool, and is then tied to it:
 * passing the argument to `returnTied` releases the buffer, which invalidates only that argument.
 */
export class RespRequestReader {
  readonly #limits: RespRequestLimits;
  /** Set while the client is not authenticated, which imposes much lower limits. */
  isStranger = false;
  #bytes: Uint8Array = new Uint8Array();
  /** The backing buffer and offset of `#bytes`, for creating views. `subarray` is slower and may return a `Buffer`. */
  #buffer: ArrayBufferLike = this.#bytes.buffer;
  #offset = 0;
  #at = 0;
  /** Received chunks, buffered until `#neededBytes` bytes are available. */
  #pendingChunks: Uint8Array[] = [];
  #pendingBytes = 0;
  #neededBytes = 0;
  /** The incomplete argument's length. If it is large, `#assembledArgument` holds it once it has fully arrived. */
  #pendingArgumentLength = 0;
  #assembledArgument: Uint8Array | undefined;
  /** Whether the current command began at the start of `#bytes`. */
  #commandStartsChunk = false;
  /** The current command's large argument within `#bytes`, if any. */
  #largeArgument: Uint8Array | undefined;
  /** Whether the next line is incomplete. */
  #isAwaitingLineEnd = false;
  /** The current command's arguments so far. */
  #arguments = noArguments;
  #argumentCount = 0;
  /** The number of arguments that have not been read yet, or -1 between commands. */
  #missingArguments = -1;
  #argumentBytes = 0;
  /** The remaining bytes of an oversized argument that is being skipped. */
  #bytesToSkip = 0;
  /** The length of the current command's longest skipped argument, or 0 if none was skipped. */
  #longestSkippedBytes = 0;
  #hasTooManyArguments = false;

  constructor(limits: RespRequestLimits) {
    this.#limits = limits;
  }

  /** The approximate memory held by input and arguments that `next` has not yet returned. */
  get heldBytes(): number {
    const argumentBytes =
      this.#argumentBytes + (this.#assembledArgument?.length ?? 0) + this.#argumentCount * argumentOverheadBytes;
    return this.#bytes.length - this.#at + this.#pendingBytes + argumentBytes;
  }

  /** The number of bytes still missing from the current argument, or 0 if its length is not yet known. */
  get missingBytes(): number {
    return Math.max(0, this.#neededBytes - (this.#bytes.length - this.#at) - this.#pendingBytes);
  }

  /** Adds received bytes. A lent chunk goes back to the buffer pool once it has been copied. */
  push(bytes: Uint8Array): void {
    const skipped = Math.min(this.#bytesToSkip, bytes.length);
    this.#bytesToSkip -= skipped;
    const chunk = skipped === 0 ? bytes : bytes.subarray(skipped);
    if (chunk.length === 0) return;
    const unreadBytes = this.#bytes.length - this.#at;
    if (unreadBytes === 0 && this.#pendingBytes === 0) return this.#setInput(chunk);
    this.#pendingChunks.push(chunk);
    this.#pendingBytes += chunk.length;
    if (unreadBytes + this.#pendingBytes < this.#neededBytes) return;
    if (this.#pendingArgumentLength > maxEagerBytes) return this.#joinLargeArgument(unreadBytes);
    // Do not join the chunks of a line until it is complete or too long, because each join copies all of them.
    if (this.#isAwaitingLineEnd && unreadBytes + this.#pendingBytes <= maxLineBytes && !chunk.includes(lineFeed))
      return;
    this.#setInput(concatBytes([this.#bytes.subarray(this.#at), ...this.#pendingChunks]));
    for (const copiedChunk of this.#pendingChunks) returnBuffer(copiedChunk);
    this.#pendingChunks = [];
    this.#pendingBytes = 0;
  }

  /** Assembles a large argument from its chunks, then continues with the rest of the last chunk. */
  #joinLargeArgument(unreadBytes: number): void {
    const joined = lendBuffer(this.#neededBytes);
    joined.set(this.#bytes.subarray(this.#at));
    // No earlier command uses the first chunk, so it can be released once the preceding arguments have been copied.
    if (this.#commandStartsChunk && this.#at <= maxCopiedBytes) {
      for (let i = 0; i < this.#argumentCount; i++) this.#arguments[i] = this.#arguments[i]!.slice();
      returnBuffer(this.#bytes);
    }
    const last = this.#pendingChunks.pop()!;
    let at = unreadBytes;
    for (const chunk of this.#pendingChunks) {
      joined.set(chunk, at);
      at += chunk.length;
      returnBuffer(chunk);
    }
    const usedBytes = joined.length - at;
    joined.set(last.subarray(0, usedBytes), at);
    // `joined` holds the length line, the argument and its CRLF.
    this.#assembledArgument = new Uint8Array(
      joined.buffer,
      joined.length - crlfBytes - this.#pendingArgumentLength,
      this.#pendingArgumentLength,
    );
    tie(this.#assembledArgument, joined);
    this.#pendingChunks = [];
    this.#pendingBytes = 0;
    const keepsLastChunk = last.length - usedBytes > maxCopiedBytes;
    this.#setInput(keepsLastChunk ? last.subarray(usedBytes) : new Uint8Array(last.subarray(usedBytes)));
    if (!keepsLastChunk) returnBuffer(last);
  }

  #setInput(bytes: Uint8Array): void {
    this.#bytes = bytes;
    this.#buffer = bytes.buffer;
    this.#offset = bytes.byteOffset;
    this.#at = 0;
    this.#commandStartsChunk = false;
    this.#largeArgument = undefined;
    this.#neededBytes = 0;
    this.#pendingArgumentLength = 0;
    this.#isAwaitingLineEnd = false;
  }

  /**
   * Returns the next complete command, or undefined if there is none. Ignores empty lines. Throws a `RespTooLargeError`
   * for a skipped command, and a `RespProtocolError` if it cannot continue.
   */
  next(): readonly Uint8Array[] | undefined {
    while (this.#missingArguments === -1) {
      if (this.#at >= this.#bytes.length) return undefined;
      if (this.#bytes[this.#at] !== star) {
        const inline = this.#readInline();
        if (inline === undefined || inline.length > 0) return inline;
        continue;
      }
      this.#commandStartsChunk = this.#at === 0;
      const count = this.#readNumber('too big mbulk count string', 'invalid multibulk length');
      if (count === undefined) return undefined;
      if (count > maxArguments) throw new RespProtocolError('invalid multibulk length');
      if (this.isStranger && count > maxUnauthenticatedArguments)
        throw new RespProtocolError('unauthenticated multibulk length');
      if (count <= 0) continue;
      this.#missingArguments = count;
      this.#hasTooManyArguments = count > (this.#limits.maxArguments ?? maxArguments);
      this.#arguments = new Array<Uint8Array>(Math.min(count, maxAllocatedArguments));
    }
    while (this.#missingArguments > 0 || this.#bytesToSkip > 0) {
      if (this.#bytesToSkip > 0) return undefined;
      const argument = this.#readArgument();
      if (argument === undefined) return undefined;
      if (!this.#hasTooManyArguments) this.#arguments[this.#argumentCount++] = argument;
      this.#missingArguments--;
    }
    return this.#finishCommand();
  }

  /** Resets the state for the next command. Returns the arguments, or throws if the command exceeded a limit. */
  #finishCommand(): readonly Uint8Array[] {
    const args = this.#arguments;
    const fillsChunk = this.#commandStartsChunk && this.#at === this.#bytes.length;
    if (this.#largeArgument && fillsChunk) this.#tieToChunk(this.#largeArgument);
    this.#largeArgument = undefined;
    this.#arguments = noArguments;
    this.#argumentCount = 0;
    this.#argumentBytes = 0;
    this.#missingArguments = -1;
    if (this.#longestSkippedBytes === 0 && !this.#hasTooManyArguments) return args;
    const skippedBytes = this.#longestSkippedBytes;
    this.#longestSkippedBytes = 0;
    throw new RespTooLargeError(skippedBytes);
  }

  /**
   * Lets the large argument own a chunk that holds only its command. Copies the other arguments, because a key may
   * still be in use after the value, and with it the chunk, has been released.
   */
  #tieToChunk(largeArgument: Uint8Array): void {
    if (this.#bytes.length - largeArgument.length > maxCopiedBytes) return;
    for (const [at, argument] of this.#arguments.entries())
      if (argument !== largeArgument) this.#arguments[at] = argument.slice();
    tie(largeArgument, this.#bytes);
  }

  /** Reads the next bulk string, or skips it if it is oversized. Returns undefined if more input is needed. */
  #readArgument(): Uint8Array | undefined {
    const start = this.#at;
    const assembled = this.#assembledArgument;
    if (assembled) {
      this.#assembledArgument = undefined;
      this.#argumentBytes += assembled.length;
      return assembled;
    }
    if (start >= this.#bytes.length) return undefined;
    if (this.#bytes[start] !== dollar)
      throw new RespProtocolError(`expected '$', got '${printable(this.#bytes[start]!)}'`);
    const length = this.#readNumber('too big bulk count string', 'invalid bulk length');
    if (length === undefined) return undefined;
    const { maxArgumentBytes, maxCommandBytes } = this.#limits;
    if (length < 0 || length > maxSkippedBytes) throw new RespProtocolError('invalid bulk length');
    if (this.isStranger && length > maxUnauthenticatedBytes) throw new RespProtocolError('unauthenticated bulk length');
    if (length > maxArgumentBytes || this.#argumentBytes + length > maxCommandBytes) return this.#skip(length);
    const end = this.#at + length;
    if (end + crlfBytes > this.#bytes.length) {
      this.#neededBytes = end + crlfBytes - start;
      this.#pendingArgumentLength = length;
      this.#at = start;
      return undefined;
    }
    const argument = new Uint8Array(this.#buffer, this.#offset + this.#at, length);
    if (length > maxEagerBytes) this.#largeArgument = argument;
    this.#at = end + crlfBytes;
    this.#argumentBytes += length;
    return argument;
  }

  /** Skips an oversized argument and returns an empty placeholder. */
  #skip(length: number): Uint8Array {
    const available = Math.min(length + crlfBytes, this.#bytes.length - this.#at);
    this.#at += available;
    this.#bytesToSkip = length + crlfBytes - available;
    this.#longestSkippedBytes = Math.max(this.#longestSkippedBytes, length);
    return new Uint8Array();
  }

  /** Reads the number after `*` or `$`. If the line is incomplete, returns undefined without consuming input. */
  #readNumber(tooLongMessage: string, invalidMessage: string): number | undefined {
    const end = lineEndIn(this.#bytes, this.#at + 1);
    if (end === -1 || end + 1 >= this.#bytes.length) {
      if (this.#bytes.length - this.#at > maxLineBytes) throw new RespProtocolError(tooLongMessage);
      this.#isAwaitingLineEnd = true;
      return undefined;
    }
    const value = toNumber(this.#bytes, this.#at + 1, end);
    if (value === undefined) throw new RespProtocolError(invalidMessage);
    this.#at = end + crlfBytes;
    return value;
  }

  #readInline(): readonly Uint8Array[] | undefined {
    const end = this.#bytes.indexOf(lineFeed, this.#at);
    if (end === -1) {
      if (this.#bytes.length - this.#at > maxLineBytes) throw new RespProtocolError('too big inline request');
      this.#isAwaitingLineEnd = true;
      return undefined;
    }
    const line = this.#bytes.subarray(
      this.#at,
      end > this.#at && this.#bytes[end - 1] === carriageReturn ? end - 1 : end,
    );
    this.#at = end + 1;
    const words = splitLine(line);
    if (words === undefined) throw new RespProtocolError('unbalanced quotes in request');
    return words;
  }
}

/** Finds the next carriage return, or returns -1. It is usually close enough that a loop beats `indexOf`. */
function lineEndIn(bytes: Uint8Array, from: number): number {
  const scanEnd = Math.min(from + 8, bytes.length);
  for (let at = from; at < scanEnd; at++) if (bytes[at] === carriageReturn) return at;
  return bytes.indexOf(carriageReturn, scanEnd);
}

/** Parses a canonical decimal integer, with at most 15 digits and an optional minus sign. */
function toNumber(bytes: Uint8Array, from: number, to: number): number | undefined {
  const isNegative = bytes[from] === minusSign;
  const start = isNegative ? from + 1 : from;
  if (start === to || to - start > 15) return undefined;
  if (bytes[start] === digitZero && (to - start > 1 || isNegative)) return undefined;
  let value = 0;
  for (let at = start; at < to; at++) {
    const digit = bytes[at]! - digitZero;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  return isNegative ? -value : value;
}

function printable(byte: number): string {
  return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '?';
}

const isBlank = (byte: number): boolean => byte === 0x20 || (byte >= 0x09 && byte <= 0x0d) || byte === 0;
const escapes: Readonly<Record<string, number>> = { n: 0x0a, r: 0x0d, t: 0x09, b: 0x08, a: 0x07 };

/**
 * Splits a line, such as an inline command, into words. `"…"` supports escapes, and `'…'` only `\'`. Returns
 * undefined if a quote is not closed, or if other text directly follows a closing quote.
 */
export function splitLine(line: Uint8Array): readonly Uint8Array[] | undefined {
  const words: Uint8Array[] = [];
  let at = 0;
  for (;;) {
    while (at < line.length && isBlank(line[at]!)) at++;
    if (at >= line.length) return words;
    const word: number[] = [];
    while (at < line.length && !isBlank(line[at]!)) {
      const byte = line[at]!;
      if (byte !== doubleQuote && byte !== singleQuote) {
        word.push(byte);
        at++;
        continue;
      }
      at = readQuoted(line, at + 1, byte, word);
      // A space must follow a closing quote.
      if (at === -1 || (at < line.length && !isBlank(line[at]!))) return undefined;
    }
    words.push(Uint8Array.from(word));
  }
}

/** Adds the text between quotes to the word. Returns the position after it, or -1 if the quote is not closed. */
function readQuoted(line: Uint8Array, from: number, quote: number, word: number[]): number {
  for (let at = from; at < line.length; at++) {
    const byte = line[at]!;
    if (byte === quote) return at + 1;
    if (byte !== backslash || at + 1 >= line.length) {
      word.push(byte);
      continue;
    }
    const next = line[at + 1]!;
    if (quote === singleQuote) {
      if (next === singleQuote) at++;
      word.push(next === singleQuote ? next : byte);
      continue;
    }
    const hex = /^x([0-9a-fA-F]{2})$/.exec(String.fromCharCode(...line.subarray(at + 1, at + 4)));
    word.push(hex ? Number.parseInt(hex[1]!, 16) : (escapes[String.fromCharCode(next)] ?? next));
    at += hex ? 3 : 1;
  }
  return -1;
}
