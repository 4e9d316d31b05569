/**
 * A Redis-compatible server inside your application. Each instance is a node, so there is no separate server to run.
 *
 * ```ts
 * import { embedRedis } from 'dcache/embedded';
 *
 * const redis = await embedRedis({ dataDir: './data' });
 * const client = new Redis(redis.url);
 * await client.set('hello', 'world');
 * await client.quit();
 * await redis.stop();
 * ```
 *
 * Read next: `embed.ts` (the thread of the application), `instance.ts` (the worker thread), `client-listener.ts`,
 * `shared-directory.ts`, `exit-hooks.ts`, `reload.ts`, `routes.ts`.
 */
export type { BackupStatus } from '#server/embedding/application';
export { embedRedis } from './embed-redis.ts';
export type {
  EmbeddedError,
  EmbeddedEvents,
  EmbeddedOptions,
  EmbeddedRedis,
  EmbeddedStatus,
  FetchHandler,
  NodeHandler,
} from './options.ts';
