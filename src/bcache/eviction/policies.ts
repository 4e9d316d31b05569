import type { Policy } from '../core/memory/policy.ts';
import type { Slots } from '../core/memory/slots.ts';
import { LruPolicy } from './lru.ts';
import { S3FifoPolicy } from './s3fifo.ts';
import { TinyLfuPolicy } from './tinylfu.ts';

/** Values for the `eviction` option. `sieve` is an alias for `s3fifo`. */
export type EvictionName = 'lru' | 'sieve' | 's3fifo' | 'w-tinylfu';
export const evictionNames: readonly EvictionName[] = ['lru', 'sieve', 's3fifo', 'w-tinylfu'];

/**
 * Creates an eviction policy. `capacity` is the maximum number of entries. There can be far fewer if bytes are limited.
 */
export function createPolicy(name: EvictionName, slots: Slots, capacity: number): Policy {
  switch (name) {
    case 'lru':
      return new LruPolicy(slots);
    case 'sieve':
    case 's3fifo':
      return new S3FifoPolicy(slots);
    case 'w-tinylfu':
      return new TinyLfuPolicy(slots, capacity);
  }
}
