import { Index, type State } from '../c-api.ts';
import { isDigit, maxExactDigits } from '../number-text.ts';
import type { Vm } from '../vm.ts';
import { Char, escapedCharacters, escapeLetters } from './json-characters.ts';
import { Setting, settingsIndexOf } from './json-settings.ts';

const letterA = 0x61;
const letterU = 0x75;
const letterX = 0x78;
const lowercaseBit = 0x20;

/** The token names used in Redis's error messages. */
const punctuation = '{}[]:,\0';
const punctuationNames = ['T_OBJ_BEGIN', 'T_OBJ_END', 'T_ARR_BEGIN', 'T_ARR_END', 'T_COLON', 'T_COMMA', 'T_END'];
/** The number syntax that `strtod` accepts. */
const numeral = /^[-+]?(?:0x[\da-f]+\.?[\da-f]*(?:p[-+]?\d+)?|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|inf(?:inity)?|nan)/i;

const endsNumber = (byte: number): boolean =>
  byte <= 0x20 || byte === Char.comma || byte === Char.arrayEnd || byte === Char.objectEnd;

/**
 * Implements `cjson.decode`. As in Redis, strings may contain control characters. Relies on Lua's NUL terminator.
 * The calls to `spendFuel` estimate the work done, so that the script's time limit is checked during a long input.
 */
export class JsonDecoder {
  readonly #vm: Vm;
  readonly #nullName: number;
  /** The position of the current `cjson` instance's settings in `vm.words`. */
  #settingsIndex = 0;
  /** The addresses of the input's first byte and of its next unread byte. */
  #start = 0;
  #at = 0;

  constructor(vm: Vm) {
    this.#vm = vm;
    this.#nullName = vm.intern('null');
  }

  /** Parses the first argument and pushes its value. Returns 1, the number of results. */
  decode(L: State): number {
    this.#settingsIndex = settingsIndexOf(this.#vm, L);
    this.#start = this.#at = this.#vm.c.luaL_checklstring(L, 1, /* lengthPointer */ 0);
    this.#parseValue(L, /* depth */ 1);
    if (this.#skipSpaceAndPeek() !== 0) this.#failUnexpected(L, 'the end');
    return 1;
  }

  /** Skips white space, and returns the next byte. */
  #skipSpaceAndPeek(): number {
    const { bytes } = this.#vm;
    let byte = bytes[this.#at]!;
    if (byte > 0x20) return byte;
    const from = this.#at;
    while (byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09) byte = bytes[++this.#at]!;
    this.#vm.spendFuel((this.#at - from) >> 4);
    return byte;
  }

  #parseValue(L: State, depth: number): void {
    const first = this.#skipSpaceAndPeek();
    this.#vm.spendFuel(2);
    if (first === Char.quote) this.#parseString(L, 'value');
    else if (isDigit(first)) this.#parseNumber(L, 'value');
    else if (first === Char.objectBegin || first === Char.arrayBegin)
      this.#parseTable(L, first === Char.objectBegin, depth);
    else if (this.#parseScalar(L, 'value') === undefined) this.#failUnexpected(L, 'value');
  }

  #parseTable(L: State, isObject: boolean, depth: number): void {
    const vm = this.#vm;
    const { c } = vm;
    const closingByte = isObject ? Char.objectEnd : Char.arrayEnd;
    this.#at++;
    if (depth > this.#setting(Setting.maxDecodedDepth) || !c.lua_checkstack(L, /* slots */ 4))
      vm.fail(L, `Found too many nested data structures (${depth}) at character ${this.#at - this.#start}`);
    c.lua_createtable(L, 0, 0);
    if (this.#skipSpaceAndPeek() !== closingByte)
      for (let position = 1; ; position++) {
        if (isObject) this.#parseKey(L);
        this.#parseValue(L, depth + 1);
        if (isObject) c.lua_rawset(L, -3);
        else c.lua_rawseti(L, -2, position);
        const next = this.#skipSpaceAndPeek();
        if (next === closingByte) break;
        if (next !== Char.comma) this.#failUnexpected(L, isObject ? 'comma or object end' : 'comma or array end');
        this.#at++;
      }
    this.#at++;
  }

  #parseKey(L: State): void {
    if (this.#skipSpaceAndPeek() !== Char.quote) this.#failUnexpected(L, 'object key string');
    this.#parseString(L, 'object key string');
    if (this.#skipSpaceAndPeek() !== Char.colon) this.#failUnexpected(L, 'colon');
    this.#at++;
  }

  /** Pushes a scalar value and returns its token name, or returns undefined if the next token is not a scalar. */
  #parseScalar(L: State, expected: string): string | undefined {
    const vm = this.#vm;
    const first = vm.bytes[this.#at];
    if (first === Char.quote) return this.#parseString(L, expected);
    if (isDigit(first) || first === Char.minus) return this.#parseNumber(L, expected);
    const isTrue = this.#consumeWord('true');
    if (isTrue || this.#consumeWord('false')) {
      vm.pushBoolean(L, isTrue);
      return 'T_BOOLEAN';
    }
    if (this.#consumeWord('null')) {
      vm.c.lua_getfield(L, Index.registry, this.#nullName);
      return 'T_NULL';
    }
    const isNumber = this.#setting(Setting.decodesInvalid) && /^(\+|inf|nan)/i.test(vm.latin1(this.#at, 3));
    return isNumber ? this.#parseNumber(L, expected) : undefined;
  }

  #consumeWord(word: string): boolean {
    const { bytes } = this.#vm;
    for (let i = 0; i < word.length; i++) if (bytes[this.#at + i] !== word.charCodeAt(i)) return false;
    this.#at += word.length;
    return true;
  }

  /** Pushes a string and returns its token name. `expected` describes the expected token in error messages. */
  #parseString(L: State, expected: string): string {
    const vm = this.#vm;
    const contentStart = ++this.#at;
    vm.output.clear();
    for (;;) {
      const { bytes } = vm;
      const runStart = this.#at;
      let end = runStart;
      let byte = bytes[end];
      while (byte !== Char.quote && byte !== Char.backslash && byte !== 0) byte = bytes[++end];
      this.#at = end;
      vm.spendFuel(1 + ((end - runStart) >> 4));
      if (byte === 0) this.#fail(L, expected, 'unexpected end of string');
      // A string without escapes is pushed directly from the input.
      if (byte === Char.quote && runStart === contentStart) {
        vm.c.lua_pushlstring(L, runStart, end - runStart);
        break;
      }
      vm.output.addRange(runStart, end - runStart);
      if (byte === Char.quote) {
        vm.output.push(L);
        break;
      }
      this.#parseEscape(L, expected);
    }
    this.#at++;
    return 'T_STRING';
  }

  /** Decodes an escape sequence or an escaped surrogate pair, and writes it as UTF-8. */
  #parseEscape(L: State, expected: string): void {
    const { bytes, output } = this.#vm;
    const letter = String.fromCharCode(bytes[this.#at + 1]!);
    const escapeIndex = escapeLetters.indexOf(letter);
    if (escapeIndex !== -1) {
      this.#at += 2;
      return output.addByte(escapedCharacters.charCodeAt(escapeIndex));
    }
    if (letter !== 'u') this.#fail(L, expected, 'invalid escape code');
    const unit = this.#unitAt(this.#at);
    // A high surrogate must be followed by a low surrogate, and a low surrogate must not stand alone.
    const isPair = unit >> 10 === 0xd800 >> 10;
    const lastUnit = isPair ? this.#unitAt(this.#at + 6) : unit;
    const endsWithLowSurrogate = lastUnit >> 10 === 0xdc00 >> 10;
    if (unit < 0 || endsWithLowSurrogate !== isPair) this.#fail(L, expected, 'invalid unicode escape code');
    this.#at += isPair ? 12 : 6;
    const codePoint = isPair ? 0x1_0000 + (((unit & 0x3ff) << 10) | (lastUnit & 0x3ff)) : unit;
    // In UTF-8, the lead byte starts with a set bit for each byte of the sequence, and each further byte holds 6 bits.
    let continuationBytes = Number(codePoint >= 0x80) + Number(codePoint >= 0x800) + Number(codePoint >= 0x1_0000);
    output.addByte(
      continuationBytes === 0 ? codePoint : (0xff80 >> continuationBytes) | (codePoint >> (6 * continuationBytes)),
    );
    while (continuationBytes-- > 0) output.addByte(0x80 | ((codePoint >> (6 * continuationBytes)) & 0x3f));
  }

  /** The value of `\uXXXX`, or -1. */
  #unitAt(at: number): number {
    const { bytes } = this.#vm;
    if (bytes[at] !== Char.backslash || bytes[at + 1] !== letterU) return -1;
    let unit = 0;
    for (let i = 2; i < 6; i++) {
      const byte = bytes[at + i]!;
      const letter = (byte | lowercaseBit) - letterA;
      if (!isDigit(byte) && (letter < 0 || letter > 5)) return -1;
      unit = 16 * unit + (isDigit(byte) ? byte - Char.zero : 10 + letter);
    }
    return unit;
  }

  /**
   * Parses a number and pushes it. Short integers take a fast path. Forms that JSON forbids, such as leading zeros,
   * hexadecimal and NaN, are accepted only if `Setting.decodesInvalid` is on.
   */
  #parseNumber(L: State, expected: string): string {
    const vm = this.#vm;
    const { bytes } = vm;
    const start = this.#at;
    const digitsStart = bytes[start] === Char.minus ? start + 1 : start;
    const second = bytes[digitsStart + 1]!;
    const isNonstandard =
      !isDigit(bytes[digitsStart]) ||
      (bytes[digitsStart] === Char.zero && (isDigit(second) || (second | lowercaseBit) === letterX));
    if (isNonstandard && !this.#setting(Setting.decodesInvalid)) this.#fail(L, expected, 'invalid number');
    let end = digitsStart;
    let integer = 0;
    for (; isDigit(bytes[end]) && end - digitsStart < maxExactDigits; end++)
      integer = 10 * integer + bytes[end]! - Char.zero;
    if (end > digitsStart && endsNumber(bytes[end]!)) {
      vm.pushNumber(L, digitsStart > start ? -integer : integer);
      this.#at = end;
      return 'T_NUMBER';
    }
    while (!endsNumber(bytes[end]!)) end++;
    vm.spendFuel(4 + ((end - start) >> 2));
    const [text] = numeral.exec(vm.latin1(start, end - start)) ?? this.#fail(L, expected, 'invalid number');
    this.#at += text.length;
    // Leave hexadecimal numbers, infinity and NaN to C.
    vm.pushNumber(L, /[xn]/i.test(text) ? this.#convertInC(L, start, text.length) : Number(text));
    return 'T_NUMBER';
  }

  #convertInC(L: State, address: number, length: number): number {
    const vm = this.#vm;
    vm.c.lua_pushlstring(L, address, length);
    const number = vm.c.lua_tonumber(L, -1);
    vm.pop(L, 1);
    return number;
  }

  /** Raises an error that names the next token. */
  #failUnexpected(L: State, expected: string): never {
    const at = this.#at;
    // Parse a scalar only to learn its token name, then rewind so that the error points at its start.
    const name =
      punctuationNames[punctuation.indexOf(String.fromCharCode(this.#vm.bytes[at]!))] ?? this.#parseScalar(L, expected);
    this.#at = at;
    return this.#fail(L, expected, name ?? 'invalid token');
  }

  #fail(L: State, expected: string, found: string): never {
    return this.#vm.fail(L, `Expected ${expected} but found ${found} at character ${this.#at - this.#start + 1}`);
  }

  #setting(setting: Setting): number {
    return this.#vm.words[this.#settingsIndex + setting]!;
  }
}
