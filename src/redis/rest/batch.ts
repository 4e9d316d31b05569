import type { Steps } from '#base';
import { commands } from '../connection/table.ts';

/** A command's name and arguments as Latin-1 strings. */
export type Words = readonly string[];

const needsConnectionReason = 'it changes connection state, which HTTP does not keep; use a Redis client';
const withReason = (reason: string, names: string) => names.split(' ').map((name) => [name, reason] as const);

/** Why each unsupported command is rejected. These need a connection, or do not have exactly one reply. */
const rejectionReasons: ReadonlyMap<string, string> = new Map([
  ...withReason('send the commands of a transaction to /-/redis/multi-exec', 'multi exec discard'),
  ...withReason('use a script, or a Redis client', 'watch unwatch'),
  ...withReason('specify the database in the path, such as /-/redis/3', 'select'),
  ...withReason('send the token in the header Authorization: Bearer TOKEN', 'auth'),
  ...withReason('subscribe with a path, such as /-/redis/subscribe/CHANNEL', 'subscribe psubscribe ssubscribe'),
  ...withReason('a subscription ends with its request', 'unsubscribe punsubscribe sunsubscribe'),
  ...withReason('request the path /-/redis/monitor', 'monitor'),
  ...withReason('it blocks; use a Redis client', 'wait waitaof'),
  ...withReason(needsConnectionReason, 'hello quit reset sync psync replconf asking readonly readwrite script|debug'),
  ...withReason(needsConnectionReason, 'client|reply client|tracking client|caching client|setname'),
  // These words would make the Redis connection close, because it treats them as an HTTP request.
  ...withReason('there is no such command', 'post host:'),
]);

/** Longer than any command name or option. */
const maxKeywordLength = 32;

/** Lowercases a word for comparison. Truncates it first, because it may be a huge value. */
function toKeyword(word: string | undefined): string {
  return word?.slice(0, maxKeywordLength).toLowerCase() ?? '';
}

/** Whether the options of XREAD or XREADGROUP contain BLOCK. */
function hasBlockOption(words: Words): boolean {
  for (let at = 1; at < words.length; at++) {
    const option = toKeyword(words[at]);
    if (option === 'block') return true;
    if (option === 'streams') return false;
    // Skip the group and consumer names, which could look like options.
    if (option === 'group') at += 2;
  }
  return false;
}

/** Returns an error message if the command cannot run over HTTP. */
function rejectionMessageFor(words: Words): string | undefined {
  if (words.length === 0) return 'ERR the command is empty';
  const name = toKeyword(words[0]);
  const formatRejection = (displayName: string, reason: string): string =>
    `ERR '${displayName}' does not work over HTTP: ${reason}`;
  for (const fullName of [name, `${name}|${toKeyword(words[1])}`])
    if (rejectionReasons.has(fullName)) return formatRejection(fullName, rejectionReasons.get(fullName)!);
  if (!commands.get(name)?.canBlock) return undefined;
  if (!name.startsWith('xread'))
    return formatRejection(name, 'it blocks; use the non-blocking variant, or a Redis client');
  return hasBlockOption(words) ? formatRejection(name, 'it blocks; omit BLOCK, or use a Redis client') : undefined;
}

/** Encodes a command in RESP, as a Latin-1 string. */
export function encodeCommand(words: Words): string {
  return `*${words.length}\r\n${encodeWords(words)}`;
}

/** Encodes words as bulk strings. Uses `join` for a flat string, because `+` would keep every piece on the heap. */
function encodeWords(words: Words): string {
  return words.map((word) => `$${word.length}\r\n${word}\r\n`).join('');
}

/** The number of words to encode per step. */
const stepWords = 16_384;

/** The commands in one HTTP request. */
export class RestBatch {
  /** The accepted commands, encoded in RESP. */
  text = '';
  /** The total number of commands, including rejected commands. */
  count = 0;
  /** The error for each rejected command, keyed by its position in the request. */
  readonly rejections: Map<number, string> = new Map();
  /** The error for a SELECT, if there is one. The commands behind it were meant for another database. */
  selectRejection: string | undefined;

  /** Encodes a command or records its rejection. Yields so that other clients can be served. */
  *add(words: Words): Steps<void> {
    const rejection = rejectionMessageFor(words);
    if (rejection !== undefined) {
      this.rejections.set(this.count, rejection);
      if (toKeyword(words[0]) === 'select') this.selectRejection = rejection;
    } else {
      this.text += `*${words.length}\r\n`;
      for (let at = 0; at < words.length; at += stepWords) {
        if (at > 0) yield;
        this.text += encodeWords(words.slice(at, at + stepWords));
      }
    }
    this.count++;
  }
}
