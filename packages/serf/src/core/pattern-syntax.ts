/**
 * A parsed regular expression in the syntax of Go (RE2). That syntax has no backreferences and no look-around, so the
 * matching time is at most proportional to the length of the expression times the length of the text (Cox: Regular
 * Expression Matching Can Be Simple And Fast, 2007).
 */
export type Pattern =
  /** Matches one code point for which `matches` is true. */
  | { readonly kind: 'character'; readonly matches: (code: number) => boolean }
  | { readonly kind: 'anchor'; readonly anchor: Anchor }
  | { readonly kind: 'sequence'; readonly parts: readonly Pattern[] }
  | { readonly kind: 'alternation'; readonly choices: readonly Pattern[] }
  | { readonly kind: 'repeat'; readonly part: Pattern; readonly min: number; readonly max: number };

/** A position in the text. It matches without consuming a character. */
export type Anchor = 'text-start' | 'text-end' | 'line-start' | 'line-end' | 'word-boundary' | 'no-word-boundary';

type CharacterTest = (code: number) => boolean;

/** Higher repetition counts are rejected, as in RE2. */
const maxRepeat = 1000;
const maxDepth = 100;
/** How many characters to examine for `{n,m}`, for the digits after `\x`, and for a POSIX class name. */
const lookahead = { counts: 16, hexDigits: 8, className: 12 };
const newline = 10;

interface Flags {
  readonly ignoreCase: boolean;
  readonly multiLine: boolean;
  readonly dotAll: boolean;
}

/** The expression is invalid. */
export class PatternError extends Error {
  override readonly name = 'PatternError';
}

/** Parses a regular expression. Throws a `PatternError` if it is invalid. */
export function parsePattern(expression: string): Pattern {
  return new Parser(expression).parse();
}

/** Whether the code point matches `\w`: an ASCII letter, digit or underscore. */
export function isWord(code: number | undefined): boolean {
  if (code === undefined) return false;
  return (code >= 48 && code <= 57) || (code >= 65 && code <= 90) || code === 95 || (code >= 97 && code <= 122);
}

const isDigit: CharacterTest = (code) => code >= 48 && code <= 57;
/** RE2's `\s`: space, tab, line feed, form feed and carriage return, but not vertical tab. */
const isSpace: CharacterTest = (code) => code === 32 || (code >= 9 && code <= 13 && code !== 11);
const not =
  (matches: CharacterTest): CharacterTest =>
  (code) =>
    !matches(code);
const within =
  (low: number, high: number): CharacterTest =>
  (code) =>
    code >= low && code <= high;
const anyOf =
  (choices: readonly CharacterTest[]): CharacterTest =>
  (code) =>
    choices.some((matches) => matches(code));

const shorthandClasses: Readonly<Record<string, CharacterTest>> = {
  d: isDigit,
  D: not(isDigit),
  w: isWord,
  W: not(isWord),
  s: isSpace,
  S: not(isSpace),
};

/** POSIX character classes. Each pair of characters is an inclusive range. */
const posixClasses: Readonly<Record<string, string>> = {
  alnum: '09AZaz',
  alpha: 'AZaz',
  ascii: '\x00\x7f',
  blank: '\t\t  ',
  cntrl: '\x00\x1f\x7f\x7f',
  digit: '09',
  graph: '!~',
  lower: 'az',
  print: ' ~',
  punct: '!/:@[`{~',
  space: '\t\r  ',
  upper: 'AZ',
  word: '09AZaz__',
  xdigit: '09AFaf',
};

const controlEscapes: Readonly<Record<string, number>> = { a: 7, f: 12, t: 9, n: 10, r: 13, v: 11 };

class Parser {
  readonly #characters: string[];
  #at = 0;
  #flags: Flags = { ignoreCase: false, multiLine: false, dotAll: false };
  #depth = 0;

  constructor(expression: string) {
    this.#characters = Array.from(expression);
  }

  parse(): Pattern {
    const pattern = this.#parseChoices();
    if (this.#at < this.#characters.length) throw new PatternError(`unexpected ) at ${this.#at}`);
    return pattern;
  }

  #parseChoices(): Pattern {
    if (++this.#depth > maxDepth) throw new PatternError(`groups are nested more than ${maxDepth} levels deep`);
    const choices = [this.#parseSequence()];
    while (this.#consume('|')) choices.push(this.#parseSequence());
    this.#depth--;
    return choices.length === 1 ? choices[0]! : { kind: 'alternation', choices };
  }

  #parseSequence(): Pattern {
    const parts: Pattern[] = [];
    for (let next = this.#peek(); next !== undefined && next !== '|' && next !== ')'; next = this.#peek()) {
      const part = this.#parseAtom();
      if (part !== undefined) parts.push(this.#parseRepetition(part));
    }
    return parts.length === 1 ? parts[0]! : { kind: 'sequence', parts };
  }

  #parseRepetition(part: Pattern): Pattern {
    const counts = this.#parseCounts();
    if (counts === undefined) return part;
    // `a*?` only prefers a shorter match, which does not matter here.
    this.#consume('?');
    // RE2 rejects `a**`.
    if (this.#parseCounts() !== undefined) throw new PatternError('invalid nested repetition');
    const [min, max] = counts;
    return { kind: 'repeat', part, min, max };
  }

  /** Parses `*`, `+`, `?`, `{n}`, `{n,}` or `{n,m}` into [min, max]. Returns undefined if none of them follows. */
  #parseCounts(): [number, number] | undefined {
    if (this.#consume('*')) return [0, Number.POSITIVE_INFINITY];
    if (this.#consume('+')) return [1, Number.POSITIVE_INFINITY];
    if (this.#consume('?')) return [0, 1];
    const counts = /^\{(\d+)(,(\d*))?\}/.exec(this.#peekText(lookahead.counts));
    if (counts === null) return undefined;
    this.#at += counts[0].length;
    const min = Number(counts[1]);
    let max = min;
    if (counts[2] !== undefined) max = counts[3] === '' ? Number.POSITIVE_INFINITY : Number(counts[3]);
    if (min > maxRepeat || (max !== Number.POSITIVE_INFINITY && max > maxRepeat) || max < min)
      throw new PatternError(`invalid repeat count ${counts[0]}`);
    return [min, max];
  }

  #parseAtom(): Pattern | undefined {
    const character = this.#next();
    const { multiLine, dotAll } = this.#flags;
    switch (character) {
      case '.':
        return { kind: 'character', matches: dotAll ? () => true : (code) => code !== newline };
      case '^':
        return { kind: 'anchor', anchor: multiLine ? 'line-start' : 'text-start' };
      case '$':
        return { kind: 'anchor', anchor: multiLine ? 'line-end' : 'text-end' };
      case '[':
        return { kind: 'character', matches: this.#parseSet() };
      case '(':
        return this.#parseGroup();
      case '\\':
        return this.#parseEscape();
      case '*':
      case '+':
      case '?':
        throw new PatternError(`nothing to repeat at ${this.#at - 1}`);
      default:
        return this.#literal(character.codePointAt(0)!);
    }
  }

  /** Parses a group after its `(`. Returns undefined if the group only sets flags, as `(?i)` does. */
  #parseGroup(): Pattern | undefined {
    const outerFlags = this.#flags;
    if (this.#consume('?')) {
      if (this.#consume('P') || this.#peek() === '<') {
        if (!this.#consume('<')) throw new PatternError('missing group name after (?P');
        // Skip the name, because nothing is captured.
        this.#readUntil('>');
      } else {
        const isFlagsOnly = this.#parseFlags();
        if (isFlagsOnly) return undefined;
      }
    }
    const inner = this.#parseChoices();
    if (!this.#consume(')')) throw new PatternError('missing closing )');
    this.#flags = outerFlags;
    return inner;
  }

  /** Reads `i-s:` or `i-s)`. Returns true for the latter, whose flags apply to the rest of the surrounding group. */
  #parseFlags(): boolean {
    let isOn = true;
    for (;;) {
      const flag = this.#next();
      if (flag === ':') return false;
      if (flag === ')') return true;
      if (flag === '-') isOn = false;
      else if (flag === 'i') this.#flags = { ...this.#flags, ignoreCase: isOn };
      else if (flag === 'm') this.#flags = { ...this.#flags, multiLine: isOn };
      else if (flag === 's') this.#flags = { ...this.#flags, dotAll: isOn };
      // `U` (ungreedy) is accepted and ignored, because it does not affect whether there is a match.
      else if (flag !== 'U') throw new PatternError(`unsupported group syntax (?${flag}`);
    }
  }

  #parseEscape(): Pattern {
    const character = this.#next();
    if (character === 'b') return { kind: 'anchor', anchor: 'word-boundary' };
    if (character === 'B') return { kind: 'anchor', anchor: 'no-word-boundary' };
    if (character === 'A') return { kind: 'anchor', anchor: 'text-start' };
    if (character === 'z') return { kind: 'anchor', anchor: 'text-end' };
    if (character === 'Q') return this.#parseQuoted();
    const classTest = this.#parseEscapedClass(character);
    return classTest === undefined
      ? this.#literal(this.#parseEscapedCode(character))
      : { kind: 'character', matches: classTest };
  }

  /** Parses the literal text between `\Q` and `\E`. */
  #parseQuoted(): Pattern {
    const parts: Pattern[] = [];
    while (this.#peek() !== undefined && !(this.#peek() === '\\' && this.#characters[this.#at + 1] === 'E'))
      parts.push(this.#literal(this.#next().codePointAt(0)!));
    this.#at += 2;
    return { kind: 'sequence', parts };
  }

  /**
   * Parses a class such as `\d` or `\p{Greek}`, given the character after the backslash. Returns undefined for other
   * escapes.
   */
  #parseEscapedClass(character: string): CharacterTest | undefined {
    const shorthandClass = Object.hasOwn(shorthandClasses, character) ? shorthandClasses[character] : undefined;
    if (shorthandClass !== undefined) return shorthandClass;
    if (character !== 'p' && character !== 'P') return undefined;
    let name = this.#next();
    if (name === '{') name = this.#readUntil('}');
    const isNegated = (character === 'P') !== name.startsWith('^');
    const hasProperty = propertyTest(name.replace(/^\^/, ''));
    return isNegated ? not(hasProperty) : hasProperty;
  }

  #parseEscapedCode(character: string): number {
    if (Object.hasOwn(controlEscapes, character)) return controlEscapes[character]!;
    if (character === 'x') {
      // Either `\x{10FFFF}` or `\x7F`.
      const digits = /^(?:\{([0-9a-fA-F]{1,6})\}|([0-9a-fA-F]{2}))/.exec(this.#peekText(lookahead.hexDigits));
      if (digits === null) throw new PatternError('missing hexadecimal digits after \\x');
      this.#at += digits[0].length;
      return Number.parseInt(digits[1] ?? digits[2]!, 16);
    }
    if (character === '0') return 0;
    // An unknown escape of a letter or digit is an error. This includes backreferences such as \1.
    if (/[0-9A-Za-z]/.test(character)) throw new PatternError(`invalid escape sequence \\${character}`);
    return character.codePointAt(0)!;
  }

  #parseSet(): CharacterTest {
    const isNegated = this.#consume('^');
    const choices: CharacterTest[] = [];
    // A `]` in the first position is a literal.
    do {
      choices.push(this.#parseSetMember());
    } while (this.#peek() !== ']');
    this.#at++;
    const folded = this.#foldCase(anyOf(choices));
    return isNegated ? not(folded) : folded;
  }

  /** Parses one element of a `[...]` set: a POSIX class, an escaped class, a character or a range. */
  #parseSetMember(): CharacterTest {
    const character = this.#next();
    if (character === '[' && this.#peek() === ':') return this.#parsePosixClass();
    let low: number;
    if (character === '\\') {
      const escaped = this.#next();
      const classTest = this.#parseEscapedClass(escaped);
      if (classTest !== undefined) return classTest;
      low = this.#parseEscapedCode(escaped);
    } else low = character.codePointAt(0)!;
    if (this.#peek() !== '-' || this.#characters[this.#at + 1] === ']') return within(low, low);
    this.#at++;
    const end = this.#next();
    const high = end === '\\' ? this.#parseEscapedCode(this.#next()) : end.codePointAt(0)!;
    if (high < low) throw new PatternError('character range is out of order');
    return within(low, high);
  }

  /** Parses a class such as `[:alpha:]` or `[:^alpha:]`, after its `[`. */
  #parsePosixClass(): CharacterTest {
    const [text = '', negation, name = ''] = /^:(\^?)([a-z]+):\]/.exec(this.#peekText(lookahead.className)) ?? [];
    if (!Object.hasOwn(posixClasses, name)) throw new PatternError('unknown character class name after [:');
    this.#at += text.length;
    const ranges = posixClasses[name]!;
    const rangeTests = Array.from({ length: ranges.length / 2 }, (_, i) =>
      within(ranges.charCodeAt(2 * i), ranges.charCodeAt(2 * i + 1)),
    );
    return negation === '^' ? not(anyOf(rangeTests)) : anyOf(rangeTests);
  }

  #literal(code: number): Pattern {
    return { kind: 'character', matches: this.#foldCase(within(code, code)) };
  }

  #foldCase(matches: CharacterTest): CharacterTest {
    if (!this.#flags.ignoreCase) return matches;
    return (code) => {
      const character = String.fromCodePoint(code);
      return (
        matches(code) ||
        matches(character.toLowerCase().codePointAt(0)!) ||
        matches(character.toUpperCase().codePointAt(0)!)
      );
    };
  }

  #peek(): string | undefined {
    return this.#characters[this.#at];
  }

  #peekText(maxLength: number): string {
    return this.#characters.slice(this.#at, this.#at + maxLength).join('');
  }

  /** Consumes characters up to and including `terminator`, and returns those before it. */
  #readUntil(terminator: string): string {
    let text = '';
    for (let character = this.#next(); character !== terminator; character = this.#next()) text += character;
    return text;
  }

  #next(): string {
    const character = this.#characters[this.#at++];
    if (character === undefined) throw new PatternError('unexpected end of expression');
    return character;
  }

  #consume(character: string): boolean {
    if (this.#characters[this.#at] !== character) return false;
    this.#at++;
    return true;
  }
}

/** Tests whether a code point has a Unicode property. Uses the built-in `RegExp`, one character at a time. */
function propertyTest(name: string): CharacterTest {
  if (!/^[A-Za-z_]{1,32}$/.test(name)) throw new PatternError(`unknown Unicode property ${name}`);
  for (const property of [`\\p{${name}}`, `\\p{Script=${name}}`]) {
    try {
      const expression = new RegExp(property, 'u');
      return (code) => expression.test(String.fromCodePoint(code));
    } catch {
      // Not a category, but it may be a script.
    }
  }
  throw new PatternError(`unknown Unicode property ${name}`);
}
