import { type Clock, timeoutScale } from '#base';
import type { RaftStatus } from '#raft';
import { canBeFull } from '#store';
import type { Group } from '../group/group.ts';
import type { LocalNode } from '../members/local-node.ts';
import { hasDeadVoter } from '../members/standing.ts';
import type { ResolvedOptions } from '../settings/options.ts';
import type { RequestMetrics } from './metrics-requests.ts';
import type { NodeReport } from './node-report.ts';
import type { OverviewRecovery } from './overview.ts';
import { isReady, type ServerStatus } from './status.ts';

/**
 * How long a new member stays unready while it waits for the leader to demote a dead voter, which takes at most ten
 * seconds. The wait is limited because the voter may only appear dead to this node, and then is never demoted.
 */
const deadVoterWaitMs = 15_000;
/** A follower has not caught up if a linearizable read takes longer than this many milliseconds. */
const maxReadMs = 2_000 * timeoutScale;

/**
 * Returns a stateful readiness check. A replacement node first becomes ready when the cluster can survive the next
 * failure, because a rolling deployment continues at that point (docs/design/membership.md#shutdown-and-deployments).
 */
export function createReadinessCheck(group: Group, isServing: () => boolean, clock: Clock): () => boolean {
  let wasReady = false;
  let caughtUpAtMs: number | undefined;
  const pollReadProbe = createReadProbe(group, clock);
  return () => {
    const isNeededAsVoter = (): boolean => group.membership.isNeededAsVoter;
    if (!isReady(group.status(), !isServing(), wasReady, isNeededAsVoter)) return false;
    if (!wasReady && !group.log.isLeader && !pollReadProbe()) return false;
    caughtUpAtMs ??= clock.monotonicMs();
    wasReady ||=
      clock.monotonicMs() - caughtUpAtMs >= deadVoterWaitMs || !hasDeadVoter(group.membership.observeVoters());
    return wasReady;
  };
}

/**
 * Returns a function that reports whether a linearizable read has succeeded in time. Until one has, each call starts a
 * read in the background if none is running. A follower learns the commit index only as far as its own log reaches, so
 * its status cannot show how far it lags.
 */
function createReadProbe({ log }: Group, clock: Clock): () => boolean {
  let state: 'idle' | 'reading' | 'passed' = 'idle';
  const read = async (): Promise<void> => {
    state = 'reading';
    const startMs = clock.monotonicMs();
    const hasRead = await log.readBarrier().then(
      () => true,
      () => false,
    );
    state = hasRead && clock.monotonicMs() - startMs <= maxReadMs ? 'passed' : 'idle';
  };
  return () => {
    if (state === 'idle') void read();
    return state === 'passed';
  };
}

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
