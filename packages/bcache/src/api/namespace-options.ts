import { ArgumentError, type Known, show } from '@dcache/base';
import type { Duration } from '../arguments/duration.js';
import type { SpaceMode } from '../core/memory/space.js';
import { defaultNames, type FillOptions, type SetOptions } from '../fill/options.js';

export interface NamespaceOptions extends Omit<FillOptions, 'signal' | 'tags'> {
  /**
   * `invalidate`: values stay on the node that loaded them, and a write removes them from the other nodes. Default
   * `replicate`.
   */
  readonly mode?: SpaceMode | undefined;
  /**
   * Limits of its own, in place of those of the cache. Its entries then evict only each other. Use this for bulk data,
   * or for data that bulk data must not evict. Default: it shares the limits of the cache.
   */
  readonly maxKeys?: number | undefined;
  readonly maxBytes?: number | string | undefined;
  /**
   * Part of the name: `namespace('users', { version: 2 })` is `namespace('users@v2')`. Change it with the shape of the
   * values. During a deployment, old and new processes then do not read each other's values. Default none.
   */
  readonly version?: number | string | undefined;
}

/** The type of a filled value: that of the cache, or that of the filler's result if the cache has none. */
export type Filled<V, T> = unknown extends V ? T : V;

export type CounterOptions = Pick<SetOptions, 'ttl'>;

export const counterNames: Known<CounterOptions> = { ttl: true };
/** Maximum length of a key in characters. */
export const maxKeyLength: number = 16 * 1024;
export const namespaceNames: Known<NamespaceOptions> = {
  ...defaultNames,
  mode: true,
  maxKeys: true,
  maxBytes: true,
  version: true,
};

/** Converts the last argument of `getOrSet` and similar methods, which can be a time to live instead of options. */
export function fillOptions<O extends object>(given: O | Duration | undefined): O | undefined {
  return typeof given === 'string' || typeof given === 'number' ? ({ ttl: given } as unknown as O) : given;
}

export function noKey(key: unknown): ArgumentError {
  return new ArgumentError(`a key is a string, got ${show(key)}`);
}

/** Refuses anything but an iterable. A string would be an iterable of its characters. */
export function iterable<T>(method: string, of: string, list: Iterable<T>): Iterable<T> {
  if (typeof list === 'string' || typeof (list as Iterable<T> | undefined)?.[Symbol.iterator] !== 'function')
    throw new ArgumentError(`${method} takes an array or another iterable of ${of}, got ${show(list)}`);
  return list;
}
