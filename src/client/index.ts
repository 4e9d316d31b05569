/**
 * The client library for dcache clusters, and the `dcache-client` command-line tool.
 *
 * ```ts
 * import { Client } from '#client';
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

export { ArgumentError } from '#base';
export type { EntryView, NodeStatus, ReadLevel, RestoreResult, SavedMoment, ServerInfo } from '#protocol';
export type { Admin, RestoreOptions, SaveOptions } from './calls/admin.ts';
export type { ScannedKey } from './calls/scan.ts';
export type { Change, WatchOptions } from './calls/watch.ts';
export { main } from './cli/main.ts';
export {
  type Bytes,
  Client,
  type DeleteOptions,
  type IncrementOptions,
  type ReadOptions,
  type SetOptions,
} from './client.ts';
export { ClientStore, type ClientStoreOptions } from './client-store.ts';
export type { CallOptions } from './connection/call-limit.ts';
export type { ClientErrorReason } from './errors/connect-fault.ts';
export { ClientError, type ClientErrorCode } from './errors/errors.ts';
export type { ClientOptions, NearOptions } from './options/options.ts';
export type { TlsOptions } from './options/tls.ts';
export type { ConditionOptions, EntryOptions, SetManyEntry } from './options/write-options.ts';
export { formatServer } from './output/format.ts';
