/**
 * A Redis server inside the process, for tests and development. Works with every Redis client.
 *
 * ```ts
 * import { startRedis } from 'dcache/testing';
 *
 * const redis = await startRedis();
 * const client = new Redis(redis.url);
 * await client.set('session', 'x', 'EX', 3600);
 * await redis.advance('1h');
 * console.log(await client.get('session')); // null
 * await redis.stop();
 * ```
 *
 * Read next: `redis.ts` (what tests can do), `solo-cache.ts` (the data), `command-faults.ts`.
 */
export type { FaultOptions, RedisNode, RedisOptions, TestRedis } from './options.ts';
export { startRedis } from './redis.ts';
