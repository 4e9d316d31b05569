import type { Namespace } from '../api/namespace.ts';

/** The state of a tag. Times are in milliseconds since 1970. */
interface TagState {
  /** Entries created up to this time are stale: they are still served while being re-rendered. */
  readonly staleMs: number;
  /** Once this time is reached, entries created up to it are expired. 0 means never. */
  readonly expiredMs: number;
}

/** The time of an event that can outdate a prerendered page. For a revalidation, it includes the tag's state. */
interface Mark {
  readonly atMs: number;
  readonly state?: TagState;
}

const maxMarks = 50_000;
const forever = Number.POSITIVE_INFINITY;

/** The tags that a Next.js application has revalidated on any server. */
export class NextTags {
  readonly #states: Namespace<TagState>;
  /** Prerendered files are never evicted, so these records have their own limit. The oldest are evicted first. */
  readonly #marks: Namespace<Mark>;
  /** Marks up to the time `ms` may have been evicted. Recomputed when the eviction count reaches `untilEvictions`. */
  #horizon = { ms: 0, untilEvictions: 0 };

  constructor(cache: Namespace<unknown>) {
    // Each read of an entry also reads its tags. So with `lru`, a tag is not evicted before its entries.
    this.#states = cache.namespace<TagState>('tags', { ttl: forever });
    this.#marks = cache.namespace<Mark>('isr-marks', { ttl: forever, maxKeys: maxMarks });
    // A new server serves entries before a slow copy ends, and they are older than the revalidations that outdate them.
    this.#marks['space'].isSentFirst = true;
  }

  /** Records the time of an event on all servers. */
  mark(name: string, atMs: number): void {
    this.#marks.set(name, { atMs });
  }

  markedAt(name: string): number | undefined {
    return this.#marks.peek(name)?.atMs;
  }

  /** Whether all revalidations since `fromMs` are still known. */
  hasHistorySince(fromMs: number): boolean {
    const { keys, evictions } = this.#marks.stats();
    if (keys < maxMarks) return true;
    if (evictions >= this.#horizon.untilEvictions) {
      // Sorting is slow. Treat the oldest tenth as forgotten, and reuse the result until half of those are evicted.
      const times = Float64Array.from(this.#marks.keys(), (name) => this.markedAt(name) ?? 0).sort();
      this.#horizon = { ms: times[maxMarks / 10]!, untilEvictions: evictions + maxMarks / 20 };
    }
    return fromMs > this.#horizon.ms;
  }

  /** The state of an entry that was created at `fromMs` and has these tags. */
  freshnessOf(tags: readonly string[], fromMs: number): 'fresh' | 'stale' | 'expired' {
    const states = this.#statesOf(tags);
    const now = Date.now();
    // Events within one millisecond cannot be ordered, so ties count as revalidated. An extra render is harmless.
    if (states.some(({ expiredMs }) => expiredMs <= now && expiredMs >= fromMs)) return 'expired';
    return states.some(({ staleMs }) => staleMs >= fromMs) ? 'stale' : 'fresh';
  }

  /** The latest expiry time of any of the tags, which may be in the future, or 0 if there is none. */
  latestExpiryMs(tags: readonly string[]): number {
    return this.#statesOf(tags).reduce((last, { expiredMs }) => Math.max(last, expiredMs), 0);
  }

  /**
   * Revalidates the entries with these tags. If `durations` is given, they become stale now and expire after `expire`
   * seconds. Otherwise, they expire immediately.
   */
  revalidate(tags: readonly string[], durations: { expire?: number } | undefined, atMs: number = Date.now()): void {
    for (const tag of tags) {
      let { staleMs = 0, expiredMs = 0 } = this.#statesOf([tag])[0] ?? {};
      if (durations === undefined) expiredMs = atMs;
      else {
        staleMs = atMs;
        if (durations.expire !== undefined) expiredMs = atMs + durations.expire * 1000;
      }
      const state = { staleMs, expiredMs };
      this.#states.set(tag, state);
      this.#marks.set(`tag:${tag}`, { atMs, state });
    }
  }

  /** Returns the states of the tags that were revalidated. If a state was evicted, its mark may still have a copy. */
  #statesOf(tags: readonly string[]): TagState[] {
    return tags.flatMap((tag) => this.#states.get(tag) ?? this.#marks.peek(`tag:${tag}`)?.state ?? []);
  }
}
