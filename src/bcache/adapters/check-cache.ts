import { ArgumentError, show } from '#base';
import type { Namespace } from '../api/namespace.ts';

/** Throws unless an adapter's argument is a cache. `instanceof` would reject one from another copy of this module. */
export function checkCache(adapter: string, cache: Namespace<unknown>): void {
  if (typeof (cache as Partial<Namespace<unknown>> | undefined)?.getOrSet === 'function') return;
  const actual = cache instanceof Promise ? 'a promise; await createCache first' : show(cache);
  throw new ArgumentError(`${adapter} requires a cache or one of its namespaces, got ${actual}`);
}
