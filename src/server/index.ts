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
 * Read next: `node/server-node.ts` (the components of a node), `group/group.ts` (its replica of the cache),
 * `group/router.ts` (which node handles a request), `#state` (the replicated state), `members/membership.ts` and
 * `members/reconcile.ts` (the members of the cluster).
 */

/** The replicated state without a server, for simulations and tools. */
export { CacheStateMachine } from '#state';
export type { BackupHooks, BackupStatus } from './backup/hooks.ts';
export { main } from './cli/main.ts';
export type { ServerContext } from './context/server-context.ts';
export { Server } from './node/server.ts';
export type { ServerStatus } from './observe/status.ts';
export type { ServerOptions } from './settings/options.ts';
export type { WrittenOptions } from './settings/program-options.ts';
