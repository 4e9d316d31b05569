import type { RaftStatus } from '#raft';
import { canBeFull } from '#store';
import type { LocalNode } from '../cluster/local-node.ts';
import type { WriteLoss } from '../cluster/recovery/write-losses.ts';
import type { ResolvedOptions } from '../config/settings/options.ts';
import type { Replica } from '../replica/replica.ts';
import type { NodeReport } from './node-report.ts';
import type { OverviewRecovery } from './overview.ts';
import type { ServerStatus } from './status.ts';

/** Summarizes the cluster's health. Returns undefined until this node knows the voters. */
function faultToleranceOf(replica: Replica, status: RaftStatus): ServerStatus['faultTolerance'] {
  if (status.confState.voters.length === 0) return undefined;
  const { toleratedFailures, warnings, outage, isOutOfSpace } = replica.cluster.health.assessment;
  return {
    toleratedFailures,
    lostNodes: replica.cluster.lostNodes.list(),
    ...(warnings.length > 0 && { warnings }),
    ...(outage !== undefined && { outage }),
    ...(isOutOfSpace && { isOutOfSpace }),
  };
}

/** Describes for the web UI how this node reacts to a lost majority (`cluster/recovery/recovery.ts`), and when it last did. */
export function recoveryOf(
  { stateMachine: { eviction }, cluster: { quorum } }: Replica,
  { inMemory, backup, lostMajority }: Pick<ResolvedOptions, 'inMemory' | 'backup' | 'lostMajority'>,
  last: WriteLoss | undefined,
): OverviewRecovery {
  const renewal = eviction === 'none' ? 'keep-keys' : 'reset';
  const waits = !inMemory || lostMajority !== 'renew';
  const action = waits ? 'wait' : backup ? 'restore-backup' : renewal;
  return { action, isInMemory: inMemory, fault: quorum.fault, last };
}

/** Builds a cluster member's report on its own state. */
export function reportOf(replica: Replica, { log, rpcAddr, serf }: LocalNode): NodeReport {
  const { stateMachine } = replica;
  const status = replica.status();
  const nameOf = (id: number): string | undefined => stateMachine.directory.get(id)?.name;
  return {
    raftId: log?.raftId ?? 0,
    rpcAddr,
    cluster: log?.cluster,
    role: status?.role ?? 'starting',
    leader: nameOf(status?.leader ?? 0),
    entries: stateMachine.keyCount,
    stateHash: stateMachine.stateHash(),
    servers: status ? replica.requests.knownServers() : [],
    raft: status && { stats: replica.log.node.stats(), status },
    nameOf,
    serf: () => serf.stats(),
    store: stateMachine.store.stats(),
    bytesOf: (database) => stateMachine.store.bytesOf(database),
    unevictableBytes: canBeFull(stateMachine.eviction) ? stateMachine.store.keptBytes() : 0,
    failedMembers: () => {
      const alive = replica.cluster.membership.observeGossip().filter((member) => member.status === 'alive');
      const { voters = [], learners = [] } = status?.confState ?? {};
      return [...voters, ...learners].filter((id) => !alive.some(({ name }) => name === replica.nameOf(id)));
    },
    faultTolerance: () => status && faultToleranceOf(replica, status),
    assessment: () => status && replica.cluster.health.assessment,
    lostNodes: () => replica.cluster.lostNodes.list(),
    abandonedWrites: replica.writes.abandonedWrites.count,
    sessions: stateMachine.sessionCount,
    revision: stateMachine.revision,
    stampMs: stateMachine.stampMs,
    gossip: () => new Map(replica.cluster.membership.observeGossip().map((member) => [member.name, member])),
  };
}
