import type { ObjectStorage } from '#backup';
import type { CacheStateMachine } from '#state';
import type { ApiServerOptions } from '../api/api-server.ts';
import type { NodeContext } from '../api/context/node-context.ts';
import { setLogAside } from '../backup/start/replaced-log.ts';
import { makeGossip } from '../cluster/gossip/gossip.ts';
import type { LocalNode, LocalPlatform } from '../cluster/local-node.ts';
import { newClusterId } from '../log/cluster-id.ts';
import { LocalLog } from '../log/local-log.ts';
import { freeUnused } from '../replica/memory-return.ts';
import { createPeers } from '../replica/peer-links.ts';
import type { Replica } from '../replica/replica.ts';
import type { Links, ReplicaOptions } from '../replica/replica-options.ts';
import { rescueAfterApplyError, rescueBeforeYielding } from './admin/rescue.ts';

/** A node's access to sockets, files and the process. The simulator replaces this and runs all other code unchanged. */
export interface Platform extends LocalPlatform {
  connect(replica: Replica, localNode: LocalNode, context: NodeContext): Links;
  /** Moves an obsolete log into a subdirectory of the data directory. */
  readonly setLogAside: typeof setLogAside;
  /** Saves an in-memory node's data to disk after a log entry has failed to apply. */
  readonly rescueAfterApplyError: typeof rescueAfterApplyError;
  /** Saves an in-memory node's data to disk before the node gives way to another cluster. */
  readonly rescueBeforeYielding: typeof rescueBeforeYielding;
  /** Returns unused memory to the operating system. */
  readonly freeUnused: typeof freeUnused;
  /** Keeps the process running until the returned function is called. */
  keepAlive(): () => void;
  /** Creates the client port. Defaults to a real TCP port. */
  readonly makePort?: ApiServerOptions['makePort'];
  /** Where the backup is stored. Defaults to the object store at the backup URL. */
  readonly storage?: ObjectStorage | undefined;
  /** Overrides the replica's size limits and scheduling. */
  readonly tuning?: Pick<ReplicaOptions<Replica>, 'raft' | 'uptimeMs' | 'deferWork' | 'watchSegmentBytes'>;
  /** Returns a subclass that observes the state machine. */
  readonly extendMachine?: ((Machine: typeof CacheStateMachine) => typeof CacheStateMachine) | undefined;
}

export const systemPlatform: Platform = {
  makeGossip,
  openLog: (options) => LocalLog.open(options),
  newClusterId,
  connect: (replica, localNode, context) => createPeers(replica, localNode, context.security, context),
  setLogAside,
  rescueAfterApplyError,
  rescueBeforeYielding,
  freeUnused,
  keepAlive() {
    const timer = setInterval(() => {}, 60_000);
    return () => clearInterval(timer);
  },
};
