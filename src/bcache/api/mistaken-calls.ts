// JavaScript ignores extra arguments, so `clear('user:')` would delete all keys. Such calls throw before they change
// anything. `get` is not checked, because that would slow down each hit.

import { ArgumentError } from '#base';
import type { Reporter } from '../events/reporter.ts';

const advice = {
  clear: 'clear() takes no argument, and deletes all keys in the namespace. Use deletePrefix(prefix) or delete(key)',
  keys: 'keys() takes no argument. Use cache.keys().filter((key) => key.startsWith(prefix))',
  has: 'has(key) takes one argument. Use [a, b].every((key) => cache.has(key))',
  delete: 'delete(key) takes one argument. Use deleteMany([a, b])',
  deleteMany: 'deleteMany(keys) takes one argument. Use deleteMany([...a, ...b])',
  deletePrefix: 'deletePrefix(prefix) takes one argument. Call it once for each prefix',
  invalidateTags: 'invalidateTags(tags) takes one argument. Use invalidateTags([a, b])',
} as const;

/**
 * Throws for an unexpected argument, unless the method was used as a callback, for example by `forEach`. `extra` is the
 * first unexpected argument, and `third` is the third argument of the call.
 */
export function rejectExtraArgument(method: keyof typeof advice, extra: unknown, third?: unknown): void {
  if (!isCallback(method, extra, third)) throw new ArgumentError(advice[method]);
}

/** The error for an argument after the options, as in `set(key, value, '1h', { tags })`. */
export function afterOptionsError(method: string): ArgumentError {
  return new ArgumentError(`${method} takes no argument after its options. Pass one object, such as { ttl, tags }`);
}

function isCallback(method: keyof typeof advice, extra: unknown, third: unknown): boolean {
  if (method === 'keys') return false;
  // A listener receives an event or a signal's name. Only an argument that could select keys is a mistake.
  if (method === 'clear') return !selectsKeys(extra);
  // Iterators and `Array.from` pass an index. Collections also pass themselves.
  return typeof extra === 'number' || (typeof third === 'object' && third !== null && Symbol.iterator in third);
}

/** Whether an argument looks like a key filter. Signal names such as `SIGTERM` do not count. */
function selectsKeys(value: unknown): boolean {
  if (typeof value === 'string') return !/^SIG[A-Z\d]+$/.test(value);
  if (typeof value !== 'object' || value === null) return typeof value === 'function';
  return (
    Array.isArray(value) ||
    value instanceof RegExp ||
    ['prefix', 'pattern', 'tag', 'tags'].some((name) => name in value)
  );
}

/** Only warns, because a key can contain `*`, and a prefix can come from user input. */
export function warnAboutPattern(reporter: Reporter, prefix: string): void {
  if (prefix.endsWith('*'))
    reporter.mistakenCall(
      "deletePrefix treats * as an ordinary character. Use deletePrefix('user:') instead of deletePrefix('user:*'), or clear() for all keys",
    );
}
