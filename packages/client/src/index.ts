/**
 * The client library for dcache clusters, and the `dcache-client` command-line tool.
 *
 * ```ts
 * import { Client } from '@dcache/client';
 *
 * const client = new Client({ address: 'localhost:9200' });
 * const revision = await client.set('hello', 'this is the value', { ttl: '1m' });
 * await client.set('hello', 'the next one', { ifRevision: revision });
 * console.log(await client.get('hello')); // a Buffer, or undefined for a miss
 * await client.close();
 * ```
 *
 * Read next: `client.ts`, then `caller.ts` (selects servers and retries calls), `session.ts` (ensures that a write is
 * applied once), `topology.ts`, `link.ts` (calls to one server), `channel.ts` (its connections), `connect-fault.ts`
 * (reasons for failed connections), `admin.ts`, and `main.ts` (the command line).
 */

export { ArgumentError } from '@dcache/base';
export type { EntryView, NodeStatus, ReadLevel, RestoreResult, SavedMoment, ServerInfo } from '@dcache/protocol';
export type { Admin, RestoreOptions, SaveOptions } from './calls/admin.js';
export type { ScannedKey } from './calls/scan.js';
export type { Change, WatchOptions } from './calls/watch.js';
export { main } from './cli/main.js';
export {
  type Bytes,
  Client,
  type DeleteOptions,
  type IncrementOptions,
  type ReadOptions,
  type SetOptions,
} from './client.js';
export { ClientStore, type ClientStoreOptions } from './client-store.js';
export type { CallOptions } from './connection/call-limit.js';
export type { ClientErrorReason } from './errors/connect-fault.js';
export { ClientError, type ClientErrorCode } from './errors/errors.js';
export type { ClientOptions, NearOptions } from './options/options.js';
export type { TlsOptions } from './options/tls.js';
export type { ConditionOptions, EntryOptions, SetManyEntry } from './options/write-options.js';
export { formatServer } from './output/format.js';
