import { type Clock, realClock } from '#base';
import type { EntryView } from '#protocol';
import { watchUpdates } from '../calls/watch.ts';
import type { CallLimit } from '../connection/call-limit.ts';
import type { Servers } from '../connection/servers.ts';
import { type Bytes, toBytes } from '../options/argument.ts';
import type { NearOptions } from '../options/options.ts';
import { NearCache } from './near.ts';
import { NearLease } from './near-lease.ts';
import { followWatch } from './near-watch.ts';

/**
 * Reads through a near cache, and keeps that cache up to date: with a lease from the leader at the `lease` level, and
 * with a watch otherwise.
 */
export class NearReads {
  readonly near: NearCache;
  readonly #lease: NearLease | undefined;

  constructor(options: NearOptions, caller: Servers, clock: Clock = realClock) {
    const filter = { prefix: toBytes('near.prefix', options.prefix ?? '') };
    const lease = options.level === 'lease' ? new NearLease(caller, clock) : undefined;
    const follow = (near: NearCache, signal: AbortSignal): Promise<void> =>
      lease ? lease.follow(near, signal) : followWatch(near, watchUpdates(caller, filter, '', signal, clock));
    this.#lease = lease;
    this.near = new NearCache(options, follow, clock);
  }

  /**
   * Returns the cached entry, or fetches it on a miss. If leases are not in use, it is fetched with `read`, which must
   * be linearizable.
   */
  async entry(
    key: Bytes,
    limit: () => CallLimit,
    read: () => Promise<EntryView | undefined>,
  ): Promise<EntryView | undefined> {
    const cached = this.near.view(key);
    if (cached) return cached;
    return this.near.fill(key, async () => {
      const leased = await this.#lease?.read(toBytes('key', key), limit());
      // At the `lease` level, an ordinary read must not be cached, because the leader would not invalidate it.
      return leased ?? { entry: await read(), keep: !this.#lease };
    });
  }
}
