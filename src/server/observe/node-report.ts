import type { NodeStats } from './metrics-node.ts';
import type { OverviewRecovery } from './overview.ts';
import type { ServerStatus } from './status.ts';

/** What a node knows about itself and its data. */
export interface NodeReport
  extends Omit<NodeStats, 'serf' | 'isReady' | 'mux' | 'droppedLogLines' | 'version'>,
    Pick<ServerStatus, 'raftId' | 'rpcAddr' | 'cluster' | 'role' | 'leader' | 'entries' | 'stateHash' | 'servers'> {
  /** Returns undefined on a node without gossip. Like `gossip`, it is called only while the node is running. */
  readonly serf: () => NodeStats['serf'];
  /** Undefined on a node that does not form a cluster. */
  readonly faultTolerance?: () => ServerStatus['faultTolerance'];
  /** Undefined on a node that does not form a cluster. */
  readonly recovery?: () => OverviewRecovery;
  /** The members in gossip, by name. */
  readonly gossip: () => ReadonlyMap<string, { readonly status: string; readonly raftId: number }>;
}
