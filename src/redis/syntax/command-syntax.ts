import { RespMap, type RespReply, RespSimple } from '#protocol/commands';
import { textOf } from './arguments.ts';
import type { CommandSpec, KeyRange } from './command-spec.ts';

/** An argument as COMMAND DOCS describes it. */
export interface Argument {
  readonly name: string;
  readonly type: string;
  /** The keyword that precedes the value, such as COUNT. A `pure-token` argument has no value. */
  readonly token?: string | undefined;
  readonly flags: readonly string[];
  /** The members of a `block`, or the alternatives of a `oneof`. */
  readonly parts?: readonly Argument[];
}

const digitZero = 0x30;
const keyNames = /^(key\d?|source|destination|destkey|sourcekey|newkey)$/;
const integerNames =
  /^(seconds|milliseconds|offset|start|end|index\d?|count|numkeys|numfields|timeout|db|destination-db|increment|decrement)$/;

/** Consumes `words` up to the closing bracket or the end of the input. Alternatives are merged into one argument. */
function readSequence(words: string[]): readonly Argument[] {
  const alternatives: Argument[][] = [[]];
  for (let word = words.shift(); word !== undefined && word !== ']' && word !== ')'; word = words.shift()) {
    const sequence = alternatives.at(-1)!;
    if (word === '|') alternatives.push([]);
    else if (word === '...') sequence.push(withFlag(sequence.pop()!, 'multiple'));
    else if (word === '[') sequence.push(withFlag(toBlock(readSequence(words)), 'optional'));
    else if (word === '(') sequence.push(toBlock(readSequence(words)));
    else if (word !== word.toUpperCase()) sequence.push({ name: word, type: typeOf(word), flags: [] });
    // An uppercase word is a keyword. It takes a value only if a lowercase name or a group follows.
    else if (!/^[a-z(]/.test(words[0] ?? ''))
      sequence.push({ name: word.toLowerCase(), type: 'pure-token', token: word, flags: [] });
    else {
      const next = words.shift()!;
      const value = next === '(' ? toBlock(readSequence(words)) : { name: next, type: typeOf(next), flags: [] };
      sequence.push({ ...value, token: word });
    }
  }
  if (alternatives.length === 1) return alternatives[0]!;
  const parts = alternatives.map(toBlock);
  return [{ name: parts[0]!.name, type: 'oneof', flags: [], parts }];
}

function typeOf(name: string): string {
  if (keyNames.test(name)) return 'key';
  return integerNames.test(name) ? 'integer' : 'string';
}

function withFlag(argument: Argument, flag: string): Argument {
  return { ...argument, flags: [...argument.flags, flag] };
}

/** Combines a sequence of several arguments into one. */
function toBlock(parts: readonly Argument[]): Argument {
  return parts.length === 1
    ? parts[0]!
    : { name: parts.map(({ name }) => name).join('-'), type: 'block', flags: [], parts };
}

function toReply({ name, type, token, flags, parts }: Argument): RespReply {
  const pairs: [RespReply, RespReply][] = [
    ['name', name],
    ['type', type],
  ];
  if (!parts && type !== 'pure-token') pairs.push(['display_text', name]);
  if (type === 'key') pairs.push(['key_spec_index', 0]);
  if (token !== undefined) pairs.push(['token', token]);
  if (flags.length > 0) pairs.push(['flags', flags.map((flag) => new RespSimple(flag))]);
  if (parts) pairs.push(['arguments', parts.map(toReply)]);
  return new RespMap(pairs);
}

/** Parses a command's syntax. See `CommandSpec.syntax` for the notation. */
export function parseSyntax(text: string): readonly Argument[] {
  // A token is `...`, a bracket, `|`, or a word.
  return readSequence(text.match(/\.\.\.|[[\]()|]|[^\s[\]()|]+/g) ?? []);
}

/** Describes a command's arguments for COMMAND DOCS. */
export function argumentsOf(syntax: string): RespReply {
  return parseSyntax(syntax).map(toReply);
}

const isOptional = ({ flags }: Argument): boolean => flags.includes('optional');
const isRepeated = ({ flags }: Argument): boolean => flags.includes('multiple');

/** The smallest number of words that an argument takes. */
function minWordCount(argument: Argument): number {
  const { type, token, parts } = argument;
  if (isOptional(argument)) return 0;
  if (type === 'pure-token') return 1;
  const sizes = parts?.map(minWordCount) ?? [1];
  const size = type === 'oneof' ? Math.min(...sizes) : sizes.reduce((sum, partSize) => sum + partSize, 0);
  return size + Number(token !== undefined);
}

/** Whether an argument always takes the same number of words. */
function isFixed(argument: Argument): boolean {
  const { type, parts } = argument;
  if (isOptional(argument) || isRepeated(argument) || !(parts?.every(isFixed) ?? true)) return false;
  return type !== 'oneof' || new Set(parts!.map(minWordCount)).size === 1;
}

/** Derives `CommandSpec.arity` from the syntax. */
export function arityOf(parts: readonly Argument[]): number {
  const minCount = parts.reduce((sum, part) => sum + minWordCount(part), 1);
  return parts.every(isFixed) ? minCount : -minCount;
}

/** Whether the argument is a key, or a group that begins with one. */
function isKey({ type, token, parts }: Argument): boolean {
  return token === undefined && (type === 'key' || (type === 'block' && parts![0]!.type === 'key'));
}

/** Derives `CommandSpec.keys`: the first run of keys at fixed positions. */
export function keyRangeOf(parts: readonly Argument[]): KeyRange | undefined {
  const at = parts.findIndex(isKey);
  const before = parts.slice(0, at);
  if (at === -1 || !before.every(isFixed) || before.some(({ name }) => name === 'numkeys')) return undefined;
  const first = before.reduce((sum, part) => sum + minWordCount(part), 1);
  // The run ends at a repeated key, or before the first argument that is not a key.
  let end = at + 1;
  while (end < parts.length && isKey(parts[end]!) && !isRepeated(parts[end - 1]!)) end++;
  const last = parts[end - 1]!;
  const keyCount = end - at;
  if (!isRepeated(last)) return [first, first + keyCount - 1, 1];
  const trailingWordCount = parts.slice(end).reduce((sum, part) => sum + minWordCount(part), 0);
  return [first, -1 - trailingWordCount, last.parts ? minWordCount(last) : 1];
}

/** Derives `CommandSpec.keysAt` for commands with `numkeys`. Returns undefined for other commands. */
export function keysAtOf(parts: readonly Argument[]): CommandSpec['keysAt'] {
  const numKeysPartIndex = parts.findIndex(({ name }) => name === 'numkeys');
  if (numKeysPartIndex === -1) return undefined;
  // Unlike `parts`, a command's arguments start with its name.
  const numKeysAt = numKeysPartIndex + 1;
  const keysPart = parts[numKeysPartIndex + 1];
  const fixedKeyPositions = parts.slice(0, numKeysPartIndex).flatMap((part, index) => (isKey(part) ? [index + 1] : []));
  // Each key may be followed by a value.
  const step = keysPart?.type === 'block' && isKey(keysPart) ? minWordCount(keysPart) : 1;
  return (args) => {
    const countArgument = args[numKeysAt];
    // Fast path for a single-digit count.
    const digit = countArgument?.length === 1 ? countArgument[0]! - digitZero : -1;
    const count = digit >= 0 && digit <= 9 ? digit : Number(countArgument && textOf(countArgument));
    if (!(Number.isInteger(count) && count > 0 && step * count < args.length - numKeysAt)) return undefined;
    const positions = new Array<number>(fixedKeyPositions.length + count);
    for (let index = 0; index < positions.length; index++)
      positions[index] =
        index < fixedKeyPositions.length
          ? fixedKeyPositions[index]!
          : numKeysAt + 1 + step * (index - fixedKeyPositions.length);
    return positions;
  };
}
