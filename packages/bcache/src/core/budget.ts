import type { EvictReason } from './entry.js';
import type { Policy } from './policy.js';

export interface Limits {
  readonly maxKeys: number;
  /** Greatest number of bytes of keys, tags and values. Infinity for no limit. */
  readonly maxBytes: number;
}

/**
 * The entries that share a limit, and the policy that chooses which of them is evicted. Example: a cache has a budget of
 * 1,000 keys, and its namespace `reports` one of 10. The 11th report evicts another report, and never a session. All
 * other namespaces share the budget of the cache.
 */
export class Budget {
  readonly policy: Policy;
  readonly #limits: Limits;
  /** Number of entries, and their size. */
  count = 0;
  bytes = 0;

  constructor(policy: Policy, limits: Limits) {
    this.policy = policy;
    this.#limits = limits;
  }

  hasLimits({ maxKeys, maxBytes }: Limits): boolean {
    return this.#limits.maxKeys === maxKeys && this.#limits.maxBytes === maxBytes;
  }

  /** Why an entry has to be evicted. The last one stays, even if it is larger than the limit. */
  get excess(): EvictReason | undefined {
    if (this.count <= 1) return undefined;
    if (this.count > this.#limits.maxKeys) return 'maxKeys';
    return this.bytes > this.#limits.maxBytes ? 'maxBytes' : undefined;
  }
}
