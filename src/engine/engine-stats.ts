import type { Clock, Logger } from '#base';
import type { DcacheError } from '#protocol';
import type { StoreStats } from '#store';
import type { EngineLink } from './engine-link.ts';
import { EngineError } from './wire/reply.ts';

/** The key counts of one database. `timedHashes` counts the hashes that have expiring fields. */
type DatabaseCount = Pick<StoreStats, 'entries' | 'expiringEntries'> & { readonly timedHashes: number };

const noEntries: DatabaseCount = { entries: 0, expiringEntries: 0, timedHashes: 0 };
const refreshIntervalMs = 2_000;
/** Matches one database's line in INFO, such as `db0:keys=5,expires=2,avg_ttl=0,subexpiry=1`. */
const keyspacePattern = /^db(\d+):keys=(\d+),expires=(\d+)(?:.*,subexpiry=(\d+))?/gm;

/**
 * Polls the engine's statistics every few seconds for the metrics and the web UI. Logs once when the engine becomes
 * unreachable, and once when it recovers.
 */
export class EngineStats {
  readonly #link: EngineLink;
  readonly #logger: Logger;
  readonly #clock: Clock;
  #stopRefreshing: () => void = () => {};
  #databases: ReadonlyMap<number, DatabaseCount> = new Map();
  #isRefreshing = false;
  #isUnreachable = false;
  /** The engine's `maxmemory-policy`. If the shards differ, it is one that evicts keys. */
  evictionPolicy = 'unknown';
  /** The totals of all primaries, as of the last successful poll. */
  stats: StoreStats = {
    entries: 0,
    expiringEntries: 0,
    liveBytes: 0,
    maxBytes: 0,
    allocatedBytes: 0,
    evictions: 0,
    lostCollections: 0,
    evictedMisses: 0,
    expirations: 0,
    expiredFields: 0,
  };

  constructor(link: EngineLink, clock: Clock, logger: Logger) {
    this.#link = link;
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Starts polling, and resolves after the first poll. */
  start(): Promise<void> {
    this.#stopRefreshing = this.#clock.every(refreshIntervalMs, () => void this.#refresh());
    return this.#refresh();
  }

  /** Reads the statistics from all primaries. Keeps the previous values if the engine does not respond. */
  async #refresh(): Promise<void> {
    if (this.#isRefreshing) return;
    this.#isRefreshing = true;
    try {
      const primaries = this.#link.primaries();
      const infoReplies = await Promise.all(primaries.map(({ read }) => read(['INFO'])));
      const sum = (name: string): number =>
        infoReplies.reduce<number>((total, text) => total + Number(infoFieldOf(String(text), name) ?? 0), 0);
      const policies = infoReplies.flatMap((text) => infoFieldOf(String(text), 'maxmemory_policy') ?? []);
      this.evictionPolicy = policies.find((name) => name !== 'noeviction') ?? policies[0] ?? this.evictionPolicy;
      const databases = countByDatabase(infoReplies.map(String));
      this.#databases = databases;
      const counts = [...databases.values()];
      this.stats = {
        entries: counts.reduce((total, { entries }) => total + entries, 0),
        expiringEntries: counts.reduce((total, { expiringEntries }) => total + expiringEntries, 0),
        liveBytes: sum('used_memory_dataset'),
        maxBytes: sum('maxmemory'),
        allocatedBytes: sum('used_memory'),
        evictions: sum('evicted_keys'),
        lostCollections: 0,
        evictedMisses: 0,
        expirations: sum('expired_keys'),
        expiredFields: sum('expired_subkeys'),
      };
      if (this.#isUnreachable) this.#logger.info({}, 'the engine is reachable again');
      this.#isUnreachable = false;
    } catch (error) {
      // The engine is reachable, but this user may not call INFO, so there are no statistics.
      if ((error as DcacheError).cause instanceof EngineError) return;
      if (!this.#isUnreachable)
        this.#logger.warn({ err: error }, 'the engine cannot be reached; requests will fail until it is back');
      this.#isUnreachable = true;
    } finally {
      this.#isRefreshing = false;
    }
  }

  countOf(database: number): DatabaseCount {
    return this.#databases.get(database) ?? noEntries;
  }

  stop(): void {
    this.#stopRefreshing();
  }
}

function infoFieldOf(info: string, name: string): string | undefined {
  return new RegExp(`^${name}:(\\S+)`, 'm').exec(info)?.[1];
}

/** Sums the key counts in the INFO replies of all primaries. */
function countByDatabase(infoReplies: readonly string[]): Map<number, DatabaseCount> {
  const databases = new Map<number, DatabaseCount>();
  for (const text of infoReplies)
    for (const [, database, keys, expires, timed = 0] of text.matchAll(keyspacePattern)) {
      const { entries, expiringEntries, timedHashes } = databases.get(Number(database)) ?? noEntries;
      databases.set(Number(database), {
        entries: entries + Number(keys),
        expiringEntries: expiringEntries + Number(expires),
        timedHashes: timedHashes + Number(timed),
      });
    }
  return databases;
}
