import type {} from 'fastify';
import { ArgumentError } from '#base';
import { type Cache, createCache } from '../cache.ts';
import type { CacheOptions } from '../options.ts';

/** The part of a Fastify instance that the plugin uses. */
interface Instance {
  decorate(name: string, value: unknown): unknown;
  hasDecorator(name: string): boolean;
  addHook(name: 'onClose', hook: () => Promise<void>): unknown;
}

/** The property that the plugin adds to the server. You can declare `cache` with a different type. */
export interface WithCache {
  readonly cache: Cache<unknown>;
}

declare module 'fastify' {
  interface FastifyInstance extends WithCache {}
}

export interface FastifyBcacheOptions extends CacheOptions {
  /** An existing cache to use. The plugin does not close it when the server closes. */
  readonly cache?: Cache<unknown> | undefined;
  /** Name of the server property that holds the cache. Default `'cache'`. */
  readonly decorator?: string | undefined;
  /** Fastify's standard `register` options, which this plugin ignores. */
  readonly prefix?: string | undefined;
  readonly logLevel?: string | undefined;
  readonly logSerializers?: object | undefined;
}

/**
 * A Fastify plugin that opens a cache as `server.cache` at startup and closes it when the server closes. Other plugins
 * can list `bcache` in their `dependencies`.
 *
 * ```ts
 * await server.register(fastifyBcache, { listen: '0.0.0.0:12345', peers: ['10.0.0.2:12345'] });
 * server.get('/user/:id', (request) => server.cache.getOrSet(request.params.id, loadUser, { ttl: '1m' }));
 * ```
 */
export async function fastifyBcache(server: Instance, options: FastifyBcacheOptions): Promise<void> {
  // Fastify's own options are extracted only to keep them out of `cacheOptions`.
  const { cache: existingCache, decorator = 'cache', prefix, logLevel, logSerializers, ...cacheOptions } = options;
  const conflictingOption = Object.entries(cacheOptions).find(([, value]) => value !== undefined)?.[0];
  if (existingCache !== undefined && conflictingOption !== undefined)
    throw new ArgumentError(
      `fastifyBcache cannot combine cache with ${conflictingOption}; these options apply only to a new cache`,
    );
  // Check this before opening the cache, which would otherwise be left listening.
  if (server.hasDecorator(decorator))
    throw new ArgumentError(
      `the server already has a '${decorator}' decorator; set the decorator option to another name`,
    );
  const cache = existingCache ?? (await createCache(cacheOptions));
  if (existingCache === undefined) server.addHook('onClose', () => cache.close({ timeout: '1s' }));
  server.decorate(decorator, cache);
}

/** Fastify plugin metadata: names the plugin, and makes the decoration visible outside of it. */
Object.assign(fastifyBcache, {
  [Symbol.for('skip-override')]: true,
  [Symbol.for('fastify.display-name')]: 'bcache',
  [Symbol.for('plugin-meta')]: { name: 'bcache', fastify: '>=4' },
});
