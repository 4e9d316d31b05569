import type { RaftStatus } from '#raft';
import { canBeFull } from '#store';
import type { Group } from '../group/group.ts';
import type { LocalNode } from '../members/local-node.ts';
import type { ResolvedOptions } from '../settings/options.ts';
import type { RequestMetrics } from './metrics-requests.ts';
import type { NodeReport } from './node-report.ts';
import type { OverviewRecovery } from './overview.ts';
import type { ServerStatus } from './status.ts';

/** Summarizes the cluster's health. Returns undefined until this node knows the voters. */
function faultToleranceOf(group: Group, status: RaftStatus): ServerStatus['faultTolerance'] {
  if (status.confState.voters.length === 0) return undefined;
  const { toleratedFailures, warnings, outage, isOutOfSpace } = group.health.assessment;
  return {
    toleratedFailures,
    lostNodes: group.lostNodes.list(),
    ...(warnings.length > 0 && { warnings }),
    ...(outage !== undefined && { outage }),
    ...(isOutOfSpace && { isOutOfSpace }),
  };
}

/** Describes for the web UI how this node reacts to a lost majority (`members/recovery.ts`), and when it last did. */
export function recoveryOf(
  { stateMachine: { eviction, lastRenewal }, quorum }: Group,
  { inMemory, backup, lostMajority }: Pick<ResolvedOptions, 'inMemory' | 'backup' | 'lostMajority'>,
  { writeLosses }: Pick<RequestMetrics, 'writeLosses'>,
): OverviewRecovery {
  const renewal = (keepsKeys: boolean) => (keepsKeys ? 'keep-keys' : 'reset');
  const waits = !inMemory || lostMajority !== 'renew';
  const action = waits ? 'wait' : backup ? 'restore-backup' : renewal(eviction === 'none');
  const last: OverviewRecovery['last'] =
    writeLosses.count > 0
      ? { action: 'restore-backup', atMs: writeLosses.lastAtMs }
      : lastRenewal && { action: renewal(lastRenewal.keptKeys), atMs: lastRenewal.atMs };
  return { action, isInMemory: inMemory, fault: quorum.fault, last };
}

/** Builds a cluster member's report on its own state. */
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
    unevictableBytes: canBeFull(stateMachine.eviction) ? stateMachine.store.keptBytes() : 0,
    failedMembers: () => {
      const alive = group.membership.observeGossip().filter((member) => member.status === 'alive');
      const { voters = [], learners = [] } = status?.confState ?? {};
      return [...voters, ...learners].filter((id) => !alive.some(({ name }) => name === group.nameOf(id)));
    },
    faultTolerance: () => status && faultToleranceOf(group, status),
    assessment: () => status && group.health.assessment,
    lostNodes: () => group.lostNodes.list(),
    abandonedWrites: group.abandonedWrites.count,
    sessions: stateMachine.sessionCount,
    revision: stateMachine.revision,
    stampMs: stateMachine.stampMs,
    gossip: () => new Map(group.membership.observeGossip().map((member) => [member.name, member])),
  };
}
