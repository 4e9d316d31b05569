/**
 * The dcache server as a library: a node of a cluster in your process.
 *
 * ```ts
 * import { Server } from 'dcache';
 *
 * const server = new Server({ http: true, bootstrap: true, id: 'node1' });
 * await server.start();
 * console.log(`curl -X POST -d 'this is the value' http://${server.rpcAddr}/hello`);
 * process.once('SIGINT', () => server.stop());
 * ```
 *
 * Read next: `node/server-node.ts` (the components of a node), `replica/replica.ts` (its copy of the cache),
 * `replica/write-path.ts` (the route of a write), `#state` (the replicated state), `cluster/membership/membership.ts` and
 * `cluster/membership/reconcile.ts` (the members of the cluster).
 */

/** The replicated state without a server, for simulations and tools. */
export { CacheStateMachine } from '#state';
export type { ServerContext } from './api/context/server-context.ts';
export type { BackupHooks, BackupStatus } from './backup/hooks.ts';
export type { ServerOptions } from './config/settings/options.ts';
export type { WrittenOptions } from './config/settings/program-options.ts';
export { main } from './node/cli/main.ts';
export { Server } from './node/server.ts';
export type { ServerStatus } from './observe/status.ts';
