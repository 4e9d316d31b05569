import { DcacheError } from '@dcache/protocol/commands';
import type { Words } from './batch.js';

/** Limits for one request. */
const maxCommands = 100_000;
const maxWords = 1_000_000;
/** Other clients are served after this many bytes. */
const stepBytes = 131_072;

const space = /[ \n\r\t]+/y;
const literal = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false/y;

/**
 * Reads one command, `["SET", "a", 1]`, or an array of them, and calls `take` for each. Yields when other clients should be served.
 * Throws a `DcacheError`.
 *
 * `JSON.parse` would round integers of 64 bits, and would block the node while it builds megabytes of nested arrays.
 */
export function* readCommands(body: Buffer, isMany: boolean, take: (words: Words) => void): Generator<undefined, void> {
  const json = new JsonText(body.toString('latin1'), isMany);
  let [commands, allWords, pauseAt] = [0, 0, stepBytes];
  for (let hasCommand = !isMany || json.opens(); hasCommand; hasCommand = isMany && json.continues()) {
    if (++commands > maxCommands) throw tooMany(maxCommands, 'commands');
    const words: string[] = [];
    for (let hasWord = json.opens(); hasWord; hasWord = json.continues()) {
      if (++allWords > maxWords) throw tooMany(maxWords, 'arguments');
      words.push(json.word());
      if (json.at < pauseAt) continue;
      pauseAt = json.at + stepBytes;
      yield;
    }
    take(words);
  }
  json.end();
}

function tooMany(maxCount: number, what: string): DcacheError {
  return new DcacheError('too-large', `the request has more than ${maxCount} ${what}; nothing was done: divide it`);
}

/** Bytes that are not UTF-8 stay as they are, unless the same string has an escape of a character beyond ASCII. */
function unescaped(word: string): string {
  if (!/\\u(?!00[0-7])/.test(word)) return JSON.parse(`"${word}"`) as string;
  return Buffer.from(JSON.parse(`"${Buffer.from(word, 'latin1')}"`) as string).toString('latin1');
}

/** A position in JSON that has one character for each byte. */
class JsonText {
  readonly #text: string;
  readonly #isMany: boolean;
  at = 0;

  constructor(text: string, isMany: boolean) {
    this.#text = text;
    this.#isMany = isMany;
  }

  /** Reads the start of an array. Returns false, after its end, if it is empty. */
  opens(): boolean {
    if (!this.#takes('[')) throw this.#expected('[');
    return !this.#takes(']');
  }

  /** Reads what follows an element. Returns whether there is another one. */
  continues(): boolean {
    if (this.#takes(',')) return true;
    if (this.#takes(']')) return false;
    throw this.#expected('a comma or ]');
  }

  word(): string {
    if (this.#takes('"')) return this.#string();
    literal.lastIndex = this.at;
    const found = literal.exec(this.#text)?.[0];
    if (found === undefined) throw this.#expected('a string, a number or a boolean');
    this.at += found.length;
    return found;
  }

  end(): void {
    this.#skipSpace();
    if (this.at < this.#text.length) throw this.#expected('the end');
  }

  #string(): string {
    const text = this.#text;
    let isEscaped = false;
    let end = this.at;
    for (; text[end] !== '"'; end++) {
      if (end >= text.length) throw this.#expected('a string that ends');
      if (text[end] !== '\\') continue;
      isEscaped = true;
      end++;
    }
    let word = text.slice(this.at, end);
    try {
      if (isEscaped) word = unescaped(word);
    } catch {
      throw this.#expected('a string with valid escapes');
    }
    this.at = end + 1;
    return word;
  }

  #takes(character: string): boolean {
    this.#skipSpace();
    if (this.#text[this.at] !== character) return false;
    this.at++;
    return true;
  }

  #skipSpace(): void {
    if (this.#text.charCodeAt(this.at) > 0x20) return;
    space.lastIndex = this.at;
    if (space.test(this.#text)) this.at = space.lastIndex;
  }

  #expected(what: string): DcacheError {
    const form = this.#isMany ? 'commands, such as [["SET","a",1],["GET","a"]]' : 'a command, such as ["SET","a",1]';
    return new DcacheError(
      'bad-argument',
      `expected ${what} at byte ${this.at} of the body; nothing was done: send a JSON array with ${form}`,
    );
  }
}
