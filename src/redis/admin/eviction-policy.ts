/** Converts between dcache's eviction policies and Redis's policy names. */
import { RespError } from '#protocol/commands';
import { canBeFull, type EvictionPolicy } from '#store';
import type { RespServer } from '../command/command.ts';

/** Returns the closest Redis eviction policy. Applications that must not lose keys check it. */
export function redisPolicyName({ data, metrics, engine }: Pick<RespServer, 'data' | 'metrics' | 'engine'>): string {
  if (engine) return engine.evictionPolicy;
  if (data.eviction === 'none') return 'noeviction';
  return `${data.eviction === 'volatile' ? 'volatile' : 'allkeys'}-${metrics.frequencies.isOn ? 'lfu' : 'lru'}`;
}

/**
 * Parses `maxmemory-policy`. `tracksFrequencies` is set for LFU, and undefined if the policy does not affect frequency
 * tracking. Throws a `RespError`.
 */
export function parsePolicy(
  text: string,
  current: EvictionPolicy,
): { readonly eviction: EvictionPolicy; readonly tracksFrequencies?: boolean } {
  const name = text.toLowerCase();
  if (name === 'noeviction') return { eviction: 'none' };
  const [, keys, order] = /^(allkeys|volatile)-(lru|lfu)$/.exec(name) ?? [];
  if (!keys)
    throw new RespError(
      'argument(s) must be one of the following: volatile-lru, volatile-lfu, allkeys-lru, allkeys-lfu, noeviction',
    );
  // Keep the current policy if it can already evict any key. Otherwise, use the SIEVE algorithm.
  const allKeysPolicy = canBeFull(current) ? 'sieve' : current;
  return { eviction: keys === 'volatile' ? 'volatile' : allKeysPolicy, tracksFrequencies: order === 'lfu' };
}
