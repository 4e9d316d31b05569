import { hostLimits, type Steps } from '#base';
import { DcacheError } from '#protocol/commands';
import type { Words } from './batch.ts';

/** Limits for one request. A word is a command name or an argument. */
const maxCommands = 100_000;
const maxWords = hostLimits().request.jsonWords;
/** The number of bytes to parse before yielding to other clients. */
const stepBytes = 131_072;

const backslash = 0x5c;
const letterU = 0x75;
const doubleQuote = 0x22;
const spaceCode = 0x20;
/** The length of a `\uXXXX` escape. */
const unicodeEscapeBytes = 6;
/** The top six bits of the two halves of a UTF-16 surrogate pair. */
const highSurrogatePrefix = 0x36;
const lowSurrogatePrefix = 0x37;
const whitespacePattern = /[ \n\r\t]+/y;
/** A JSON number or boolean. */
const literalPattern = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false/y;

/**
 * Parses one command, such as `["SET", "a", 1]`, or an array of commands, and runs `onCommand` for each. Yields
 * periodically so that other clients can be served. Throws a `DcacheError`.
 *
 * `JSON.parse` would round 64-bit integers, and would block the node while building megabytes of nested arrays.
 */
export function* readCommands(body: Buffer, isBatch: boolean, onCommand: (words: Words) => Steps<void>): Steps<void> {
  const json = new JsonTokenizer(body.toString('latin1'), isBatch);
  let commandCount = 0;
  let wordCount = 0;
  let nextYieldAt = stepBytes;
  let hasCommand = isBatch ? json.openArray() : true;
  while (hasCommand) {
    if (++commandCount > maxCommands) throw tooManyError(maxCommands, 'commands');
    const words: string[] = [];
    for (let hasWord = json.openArray(); hasWord; hasWord = json.nextElement()) {
      if (++wordCount > maxWords) throw tooManyError(maxWords, 'arguments');
      words.push(json.readWord());
      if (json.at < nextYieldAt) continue;
      nextYieldAt = json.at + stepBytes;
      yield;
    }
    yield* onCommand(words);
    hasCommand = isBatch ? json.nextElement() : false;
  }
  json.expectEnd();
}

function tooManyError(maxCount: number, what: string): DcacheError {
  return new DcacheError(
    'too-large',
    `the request has more than ${maxCount} ${what}, so nothing was done; split the request`,
  );
}

/** Maps the character after a backslash to the byte that the escape represents. */
const shortEscapes = new Uint8Array(256);
for (const [at, letter] of [...'"\\/bfnrt'].entries())
  shortEscapes[letter.charCodeAt(0)] = '"\\/\b\f\n\r\t'.charCodeAt(at);
/** The value of each hexadecimal digit, by character code. Other characters map to -1. */
const hexDigits = Int8Array.from({ length: 256 }, (_, code) =>
  '0123456789abcdef'.indexOf(String.fromCharCode(code).toLowerCase()),
);

/** Decodes an escape such as `\u00e9`. Returns a negative number if there is no valid escape at this position. */
function codeUnitAt(bytes: Uint8Array, at: number): number {
  let unit = bytes[at] === backslash && bytes[at + 1] === letterU ? 0 : -1;
  // Any -1 sets the sign bit, which survives the remaining shifts.
  for (let i = 2; i < unicodeEscapeBytes; i++) unit = (unit << 4) | hexDigits[bytes[at + i] ?? 0]!;
  return unit;
}

/** Writes a character as UTF-8, and returns the end offset. A lone surrogate becomes U+FFFD. */
function putCharacter(bytes: Uint8Array, at: number, code: number): number {
  if (code >= 0xd800 && code < 0xe000) code = 0xfffd;
  const continuationBytes = Number(code >= 0x80) + Number(code >= 0x800) + Number(code >= 0x1_0000);
  // The low byte of the shifted mask is the lead byte's prefix: 0xc0, 0xe0 or 0xf0.
  bytes[at++] = continuationBytes === 0 ? code : (0xff80 >> continuationBytes) | (code >> (6 * continuationBytes));
  for (let shift = 6 * (continuationBytes - 1); shift >= 0; shift -= 6) bytes[at++] = 0x80 | ((code >> shift) & 0x3f);
  return at;
}

/** Decodes escapes and preserves all other bytes, even invalid UTF-8. Returns undefined if an escape is invalid. */
function decodeEscapes(word: string): string | undefined {
  const bytes = Buffer.from(word, 'latin1');
  // Decode in place, because an escape is always longer than the bytes that it represents.
  let end = 0;
  for (let at = 0; at < bytes.length;) {
    if (bytes[at] !== backslash) bytes[end++] = bytes[at++]!;
    else if (shortEscapes[bytes[at + 1]!] !== 0) {
      bytes[end++] = shortEscapes[bytes[at + 1]!]!;
      at += 2;
    } else {
      const unit = codeUnitAt(bytes, at);
      if (unit < 0) return undefined;
      const low = unit >> 10 === highSurrogatePrefix ? codeUnitAt(bytes, at + unicodeEscapeBytes) : -1;
      const isPair = low >> 10 === lowSurrogatePrefix;
      end = putCharacter(bytes, end, isPair ? 0x1_0000 + ((unit & 0x3ff) << 10) + (low & 0x3ff) : unit);
      at += isPair ? 2 * unicodeEscapeBytes : unicodeEscapeBytes;
    }
  }
  return bytes.toString('latin1', 0, end);
}

/** A JSON tokenizer over a Latin-1 string. */
class JsonTokenizer {
  readonly #text: string;
  readonly #isBatch: boolean;
  /** The offset of the next unread byte. */
  at = 0;

  constructor(text: string, isBatch: boolean) {
    this.#text = text;
    this.#isBatch = isBatch;
  }

  /** Consumes `[`. If the array is empty, also consumes `]` and returns false. */
  openArray(): boolean {
    if (!this.#consume('[')) throw this.#syntaxError('[');
    return !this.#consume(']');
  }

  /** Consumes the `,` or `]` after an element. Returns whether another element follows. */
  nextElement(): boolean {
    if (this.#consume(',')) return true;
    if (this.#consume(']')) return false;
    throw this.#syntaxError('a comma or ]');
  }

  /** Consumes a string, number or boolean, and returns it as text. */
  readWord(): string {
    if (this.#consume('"')) return this.#readString();
    literalPattern.lastIndex = this.at;
    const found = literalPattern.exec(this.#text)?.[0];
    if (found === undefined) throw this.#syntaxError('a string, a number or a boolean');
    this.at += found.length;
    return found;
  }

  expectEnd(): void {
    this.#skipSpace();
    if (this.at < this.#text.length) throw this.#syntaxError('the end');
  }

  #readString(): string {
    const text = this.#text;
    let hasEscapes = false;
    let end = this.at;
    for (; text.charCodeAt(end) !== doubleQuote; end++) {
      if (end >= text.length) throw this.#syntaxError('a terminated string');
      if (text.charCodeAt(end) !== backslash) continue;
      hasEscapes = true;
      end++;
    }
    const word = hasEscapes ? decodeEscapes(text.slice(this.at, end)) : text.slice(this.at, end);
    if (word === undefined) throw this.#syntaxError('a string with valid escapes');
    this.at = end + 1;
    return word;
  }

  #consume(character: string): boolean {
    this.#skipSpace();
    if (this.#text[this.at] !== character) return false;
    this.at++;
    return true;
  }

  #skipSpace(): void {
    if (this.#text.charCodeAt(this.at) > spaceCode) return;
    whitespacePattern.lastIndex = this.at;
    if (whitespacePattern.test(this.#text)) this.at = whitespacePattern.lastIndex;
  }

  #syntaxError(what: string): DcacheError {
    const form = this.#isBatch ? 'commands, such as [["SET","a",1],["GET","a"]]' : 'a command, such as ["SET","a",1]';
    return new DcacheError(
      'bad-argument',
      `expected ${what} at byte ${this.at} of the body, so nothing was done; send a JSON array with ${form}`,
    );
  }
}
