import { ArgumentError, isDuration, type Known, show } from '#base';
import { showRedacted } from '../arguments/argument.ts';
import type { Duration } from '../arguments/duration.ts';
import type { SpaceMode } from '../core/memory/space.ts';
import { type DefaultOptions, defaultOptionNames, type SetOptions } from '../fill/options.ts';

export interface NamespaceOptions extends DefaultOptions {
  /**
   * With `invalidate`, values stay on the node that loaded them, and a write invalidates the key on other nodes.
   * Default `replicate`.
   */
  readonly mode?: SpaceMode | undefined;
  /**
   * Gives the namespace its own limits, so that its entries evict only each other. Use this to isolate bulk data, or to
   * protect important entries from it. By default, the namespace shares the cache's limits.
   */
  readonly maxKeys?: number | undefined;
  readonly maxBytes?: number | string | undefined;
  /**
   * A version to append to the name: `namespace('users', { version: 2 })` is the same as `namespace('users@v2')`.
   * Change it when the shape of your values changes, so that old and new processes do not read each other's values
   * during a deployment. Default none.
   */
  readonly version?: number | string | undefined;
}

/** The type of a filled value: the cache's value type, or the filler's return type if the cache is untyped. */
export type Filled<V, T> = unknown extends V ? T : V;

export type CounterOptions = Pick<SetOptions, 'ttl'>;

export const counterOptionNames: Known<CounterOptions> = { ttl: true };
/** Maximum length of a key in characters. */
export const maxKeyLength: number = 16 * 1024;
export const namespaceOptionNames: Known<NamespaceOptions> = {
  ...defaultOptionNames,
  mode: true,
  maxKeys: true,
  maxBytes: true,
  version: true,
};

/** Converts the last argument of `getOrSet` and similar methods, which can be a time to live instead of options. */
export function toFillOptions<O extends object>(optionsOrTtl: O | Duration | undefined): O | undefined {
  return isDuration(optionsOrTtl) ? ({ ttl: optionsOrTtl } as unknown as O) : optionsOrTtl;
}

export function invalidKeyError(key: unknown): ArgumentError {
  return new ArgumentError(`key must be a string, got ${show(key)}`);
}

/** Throws unless `list` is an iterable. Strings are rejected, because they would be split into characters. */
export function checkIterable<T>(method: string, subject: string, list: Iterable<T>): Iterable<T> {
  if (typeof list === 'string' || typeof (list as Iterable<T> | undefined)?.[Symbol.iterator] !== 'function')
    throw new ArgumentError(`${method} requires an array or other iterable of ${subject}, got ${showRedacted(list)}`);
  return list;
}
