import { SeededRandom } from '@dcache/base';
import type { DiskStorage, LogStorage, NodeId } from '@dcache/raft';
import type { CacheStateMachine, LeaseView, StampListener } from 'dcache/simulation';
import { startBareAgent } from '../nodes/bare-agent.js';
import { clusterId } from '../nodes/layout.js';
import type { SimulatedNode, SimulatedNodeOptions } from '../platform/simulated-node.js';

export type ScriptedNode = Pick<SimulatedNode, 'group' | 'connect' | 'accept'>;

/** The classes of a release up to 0.7.0. `CacheNode` is the node of its simulation. */
export interface NodeVersion {
  readonly CacheNode: { start(options: object): Promise<ScriptedNode> };
  readonly CacheStateMachine: typeof CacheStateMachine;
  readonly DiskStorage: typeof DiskStorage;
  readonly LeaseView: typeof LeaseView;
}

export function startReleased(
  version: NodeVersion,
  options: SimulatedNodeOptions,
  id: NodeId,
  storage: LogStorage,
): Promise<ScriptedNode> {
  const { settings, process } = options;
  const agent = startBareAgent(options, id, clusterId);
  return version.CacheNode.start({
    ...options,
    id,
    storage,
    isInMemory: settings.inMemory,
    isFounder: settings.bootstrap,
    connections: options.connections(),
    machine: (onStamp: StampListener) =>
      new version.CacheStateMachine({ maxBytes: 2 ** 24, eviction: 'none' }, onStamp),
    raft: { random: new SeededRandom(id), defer: (run: () => void) => process.defer(run) },
    gossip: () => agent.members(),
    clocksOf: () => undefined,
    watchBytes: 1_024,
    changed: () => {},
  });
}
