/**
 * All parts of dcache in one module.
 *
 * ```ts
 * import { Client, createCache, Server } from 'dcache';
 *
 * const cache = await createCache<string>({ maxKeys: 1_000 }); // a cache inside this process
 * const client = new Client({ address: 'localhost:9200' });    // a client of a dcache cluster
 * ```
 *
 * Each part also has its own module, which loads faster: `dcache/server`, `dcache/client` and `dcache/bcache`. The last
 * two both export the names `SetOptions` and `ReadLevel`, so this module omits them.
 */

export {
  ArgumentError,
  Cache,
  CacheError,
  type CacheErrorCode,
  type CacheOptions,
  createCache,
  type Duration,
  type FillContext,
  type Filler,
  type FillOptions,
  Namespace,
} from '#bcache';
export {
  type Admin,
  type Bytes,
  type CallOptions,
  Client,
  ClientError,
  type ClientErrorCode,
  type ClientErrorReason,
  type ClientOptions,
  type EntryView,
  type NodeStatus,
  type ServerInfo,
} from '#client';
export {
  CacheStateMachine,
  main,
  Server,
  type ServerContext,
  type ServerOptions,
  type ServerStatus,
} from '#server';
