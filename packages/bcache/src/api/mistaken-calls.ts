// JavaScript ignores extra arguments, so `clear('user:')` deletes all keys. Such calls cause a warning. An exception would
// break working programs. `get` is not checked, because that would slow down each hit.

import type { Reporter } from '../events/reporter.js';

const advice = {
  clear:
    'clear() takes no argument, and has deleted all keys of the namespace. Use deletePrefix(prefix) or delete(key)',
  keys: 'keys() takes no argument, and returns all keys. Use [...cache.keys()].filter((key) => key.startsWith(prefix))',
  has: 'has(key) ignores further arguments. Use [a, b].every((key) => cache.has(key))',
  set: 'set(key, value, options) ignores further arguments. Use set(key, value, { ttl, tags })',
  delete: 'delete(key) ignores further arguments. Use deleteMany([a, b])',
  deleteMany: 'deleteMany(keys) ignores further arguments. Use deleteMany([...a, ...b])',
  deletePrefix: 'deletePrefix(prefix) ignores further arguments. Call it once for each prefix',
  invalidateTags: 'invalidateTags(tags) ignores further arguments. Use invalidateTags([a, b])',
} as const;

/** `third` is the call's third argument. It is the collection in a callback such as `keys.forEach(cache.delete, cache)`. */
export function warnOfExtraArgument(reporter: Reporter, method: keyof typeof advice, third?: unknown): void {
  const isCallback = typeof third === 'object' && third !== null && Symbol.iterator in third;
  if (!isCallback) reporter.mistakenCall(advice[method]);
}

export function warnOfPattern(reporter: Reporter, prefix: string): void {
  if (prefix.endsWith('*'))
    reporter.mistakenCall(
      "deletePrefix treats * as an ordinary character. Use deletePrefix('user:') instead of deletePrefix('user:*'), or clear() for all keys",
    );
}
