import type { Namespace } from '../api/namespace.js';

/** The state of a tag. Times are in milliseconds since 1970. */
interface TagState {
  /** Older entries are stale: they are served while they are rendered again. */
  readonly staleMs: number;
  /** Older entries have expired from this time on. 0 for never. */
  readonly expiredMs: number;
}

/** The tags that a Next.js application has revalidated on any server. */
export class NextTags {
  readonly #states: Namespace<TagState>;

  constructor(cache: Namespace<unknown>) {
    // Each read of an entry also reads its tags. So with `lru`, a tag is not evicted before its entries.
    this.#states = cache.namespace<TagState>('tags');
  }

  /** The state of an entry that was created at `fromMs` and has these tags. */
  judge(tags: readonly string[], fromMs: number): 'fresh' | 'stale' | 'expired' {
    const states = [...this.#states.getMany(tags).values()];
    const now = Date.now();
    // In the same millisecond, the order is unknown. Rendering an entry once too often is safe.
    if (states.some(({ expiredMs }) => expiredMs <= now && expiredMs >= fromMs)) return 'expired';
    return states.some(({ staleMs }) => staleMs >= fromMs) ? 'stale' : 'fresh';
  }

  /** The last time at which one of the tags expired, or 0. */
  lastExpired(tags: readonly string[]): number {
    return [...this.#states.getMany(tags).values()].reduce((last, { expiredMs }) => Math.max(last, expiredMs), 0);
  }

  /**
   * Without durations, entries with these tags expire at once. With them, entries are stale from now on, and expire
   * after `expire` seconds.
   */
  revalidate(tags: readonly string[], durations: { expire?: number } | undefined): void {
    const now = Date.now();
    for (const tag of tags) {
      const { staleMs, expiredMs } = this.#states.get(tag) ?? { staleMs: 0, expiredMs: 0 };
      if (durations === undefined) this.#states.set(tag, { staleMs, expiredMs: now });
      else {
        const { expire } = durations;
        this.#states.set(tag, { staleMs: now, expiredMs: expire === undefined ? expiredMs : now + expire * 1000 });
      }
    }
  }
}
