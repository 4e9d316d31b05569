// Keeps the sessions, one-time tokens and rate limits of Better Auth in bcache.
import { betterAuth } from 'better-auth';
import { createCache } from 'dcache/bcache';
import pg from 'pg';
import { cacheOptions } from './cache.mjs';

export const cache = await createCache(cacheOptions);
const entries = cache.namespace('auth');
// The user's next request may reach another process.
const waitForPeers = async () => void (await cache.flush({ peers: true }));

export const secondaryStorage = {
  get: (key) => entries.get(key) ?? null,
  set(key, value, seconds) {
    entries.set(key, value, seconds ? `${seconds}s` : Infinity);
    return waitForPeers();
  },
  delete(key) {
    entries.delete(key);
    return waitForPeers();
  },
  // With `get` and `delete`, two processes could accept the same token.
  async getAndDelete(key) {
    let taken;
    await entries.update(key, (value) => {
      taken = value;
    });
    return taken ?? null;
  },
  // `cache.increment` learns of the other processes' attempts too late to be a limit.
  async increment(key, seconds) {
    const count = (old) =>
      old?.endsAt > Date.now() ? { ...old, count: old.count + 1 } : { count: 1, endsAt: Date.now() + seconds * 1000 };
    return (await entries.update(key, count, `${seconds}s`)).count;
  },
};

export const auth = betterAuth({
  database: new pg.Pool({ connectionString: process.env.DATABASE_URL }),
  secondaryStorage,
  // Sessions then survive an eviction, and a restart of all processes.
  session: { storeSessionInDatabase: true },
  rateLimit: { enabled: true, storage: 'secondary-storage' },
  emailAndPassword: { enabled: true },
});
