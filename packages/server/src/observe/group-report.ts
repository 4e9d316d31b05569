import type { NodeReport } from '../diagnostics.js';
import type { Group } from '../group/group.js';
import type { LocalNode } from '../members/local-node.js';
import { isReady } from './status.js';

/** Returns a function that tells whether the node is ready. It remembers whether the node was ready before. */
export function readinessOf(group: Group, isServing: () => boolean): () => boolean {
  let wasReady = false;
  return () => {
    const isReadyNow = isReady(group.status(), !isServing(), wasReady, () => group.membership.isNeededAsVoter);
    wasReady ||= isReadyNow;
    return isReadyNow;
  };
}

/** What a member of a cluster knows about itself. */
export function reportOf(group: Group, { log, rpcAddr, serf }: LocalNode): NodeReport {
  const { stateMachine } = group;
  const status = group.status();
  const nameOf = (id: number): string | undefined => stateMachine.directory.get(id)?.name;
  return {
    raftId: log?.raftId ?? 0,
    rpcAddr,
    cluster: log?.cluster,
    role: status?.role ?? 'starting',
    leader: nameOf(status?.leader ?? 0),
    entries: stateMachine.keyCount,
    stateHash: stateMachine.stateHash(),
    servers: status ? group.requests.knownServers() : [],
    raft: status && { stats: group.log.node.stats(), status },
    nameOf,
    serf: () => serf.stats(),
    store: stateMachine.store.stats(),
    sessions: stateMachine.sessionCount,
    revision: stateMachine.revision,
    stampMs: stateMachine.stampMs,
    gossip: () => new Map(group.membership.gossip().map(({ name, status }) => [name, status])),
  };
}
