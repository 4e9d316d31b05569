// A process with several bcache instances that replicate through Redis. Times come from the machine's monotonic clock,
// so they are comparable between processes.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { serveCalls } from './calls.mjs';

const valueBytes = 10_000;
const fillsPerInstance = 4;
const timeoutMs = 30_000;
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;
let caches;

serveCalls({
  async open(lib, port, count, members) {
    const { createCache } = await import(join(lib, 'bcache.js'));
    const { redisBus } = await import(join(lib, 'bcache-redis.js'));
    const open = () => createCache({ bus: redisBus(new Redis(port, '127.0.0.1', { lazyConnect: true })) });
    caches = await Promise.all(Array.from({ length: count }, open));
    await Promise.all(caches.map((cache) => cache.ready({ members, timeout: timeoutMs })));
  },

  /** Each instance writes `bytes` in one turn, and then one small change. Returns the time of the writes' end. */
  burst(round, bytes) {
    for (const [at, cache] of caches.entries()) {
      for (let row = 0; row < bytes / valueBytes; row++)
        cache.set(`row:${round}:${process.pid}:${at}:${row}`, 'x'.repeat(valueBytes));
      cache.namespace(`changes:${round}`).set(`${process.pid}:${at}`, true);
    }
    return nowMs();
  },

  /** Returns the time at which every instance had the small changes of all writers, or null after a timeout. */
  async awaitChanges(round, writers) {
    const changes = caches.map((cache) => cache.namespace(`changes:${round}`));
    for (const endMs = nowMs() + timeoutMs; nowMs() < endMs; await sleep(5))
      if (changes.every((namespace) => [...namespace.keys()].length === writers)) return nowMs();
    return null;
  },

  /** Fills several keys, so that the writer coordinates some of them. Returns the duration of the slowest fill. */
  async fill(round) {
    const startMs = nowMs();
    const keysOf = (at) =>
      Array.from({ length: fillsPerInstance }, (_, i) => `fill:${round}:${process.pid}:${at}:${i}`);
    await Promise.all(caches.flatMap((cache, at) => keysOf(at).map((key) => cache.getOrSet(key, () => key))));
    return nowMs() - startMs;
  },

  /** Writes one value at each interval. */
  async trickle(round, count, intervalMs) {
    for (let row = 0; row < count; row++) {
      caches[row % caches.length].set(`row:${round}:${process.pid}:${row}`, 'x'.repeat(valueBytes));
      await sleep(intervalMs);
    }
  },
});
