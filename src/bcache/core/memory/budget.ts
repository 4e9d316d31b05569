import type { EvictReason } from '../record/entry.ts';
import type { Policy } from './policy.ts';

export interface Limits {
  readonly maxKeys: number;
  /** Maximum total size of keys, tags and values, in bytes. Infinity for no limit. */
  readonly maxBytes: number;
}

/** An entry above this share of `maxBytes` would evict nearly all others. */
const maxEntryShare = 0.9;

/**
 * The entries that share a limit, and the policy that chooses which of them is evicted. Example: a cache has a budget
 * of 1,000 keys, and its namespace `reports` has a budget of 10. The 11th report evicts another report, and never a
 * session. All other namespaces share the budget of the cache.
 */
export class Budget {
  readonly policy: Policy;
  readonly #limits: Limits;
  /** Number of entries, and their size. */
  count = 0;
  bytes = 0;
  /** Whether a replicated value was dropped for lack of room, and has not been requested again. */
  hasDropped = false;

  constructor(policy: Policy, limits: Limits) {
    this.policy = policy;
    this.#limits = limits;
  }

  hasLimits({ maxKeys, maxBytes }: Limits): boolean {
    return this.#limits.maxKeys === maxKeys && this.#limits.maxBytes === maxBytes;
  }

  /** Whether an entry of this size may evict others. */
  mayEvictFor(bytes: number): boolean {
    return bytes <= this.#limits.maxBytes * maxEntryShare;
  }

  get freeBytes(): number {
    return this.#limits.maxBytes - this.bytes;
  }

  /** Whether the key limit is reached, or the free space is less than 0.1% of the used space. */
  get isFull(): boolean {
    return this.count >= this.#limits.maxKeys || this.freeBytes < this.bytes / 1000;
  }

  /** Whether at least 1% of both limits is unused. */
  get hasSpareRoom(): boolean {
    return this.count <= this.#limits.maxKeys * 0.99 && this.bytes <= this.#limits.maxBytes * 0.99;
  }

  /** Whether a further entry probably fits. Decoding enlarges a value, so an average entry must fit as well. */
  hasRoomFor(encodedBytes: number): boolean {
    return this.count < this.#limits.maxKeys && this.freeBytes >= Math.max(encodedBytes, this.bytes / (this.count + 1));
  }

  /** The limit that is exceeded, if any. The last remaining entry is never evicted. */
  get excess(): EvictReason | undefined {
    if (this.count <= 1) return undefined;
    if (this.count > this.#limits.maxKeys) return 'maxKeys';
    return this.bytes > this.#limits.maxBytes ? 'maxBytes' : undefined;
  }
}
