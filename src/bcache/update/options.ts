import type { Known } from '#base';
import type { FillOptions } from '../fill/options.ts';

/**
 * Options for `update`. If you omit `ttl`, `grace` or `tags`, an existing value keeps its setting and a new value uses
 * the cache's default.
 */
export type UpdateOptions = Pick<FillOptions, 'ttl' | 'grace' | 'tags' | 'hardTimeout' | 'signal'>;

export const updateOptionNames: Known<UpdateOptions> = {
  ttl: true,
  grace: true,
  tags: true,
  hardTimeout: true,
  signal: true,
};

/** Returns a key's new value, or undefined to delete the key. `old` is a copy that you can modify. */
export type Updater<V> = (old: V | undefined) => V | undefined | Promise<V | undefined>;

/** An updater that always returns a value. */
export type SureUpdater<V> = (old: V | undefined) => V | Promise<V>;
