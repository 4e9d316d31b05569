import type { Head } from '#backup';
import type { Availability } from '#protocol/commands';
import { type BackupView, isVacant, type LastRecord } from '../../cluster/bootstrap/cluster-action.ts';
import { hasNetwork } from '../lease/writer-hosts.ts';
import type { LeaseState } from '../lease/writer-lease.ts';
import { type FollowerFacts, failsOverAutomatically } from './failover-rule.ts';
import { type FailoverState, hasUnsavedTail, isStandby } from './failover-state.ts';

/*
 * Pure functions that derive the input for `decideAction`, and the node's availability, from measurements.
 *
 * The writer is the cluster that owns the backup. Other nodes test whether it is alive by storing a probe in the object
 * store, to which it responds with heartbeats. A standby is a node that monitors the writer in order to join or replace
 * it. A new process is one that has not served clients yet. A writer releases the backup when it stops accepting
 * writes, so that a successor can take over.
 */

/** Upper bound for the duration of an election, including a split vote. */
export const electionMs = 5_000;
/** How long a new process tries to join a live writer. Routes and firewall rules can take time to become active. */
export const joinMs = 15_000;
/** How long clients stay connected after the leader is presumed lost, in case it is merely slow. */
export const graceMs = 1_000;
/** After this fraction of the failover timeout, the writer has missed two heartbeats, and a failover is likely. */
const suspectFraction = 0.6;
/** A node that lets other nodes fail over first waits for this multiple of the failover timeout. */
const yieldFactor = 2;
/** How long a node with an outdated disk waits for the crashed voter that has the newer disk. */
export const newerDiskWaitMs = 60_000;
/** Replaces `joinMs` while the writer is visible in gossip. */
const visibleWriterJoinMs = 4 * joinMs;

export interface ProbeResult {
  /** How long this writer has been probed, in milliseconds. */
  readonly probedMs: number;
  /** The time since the last heartbeat or record arrived, in milliseconds. */
  readonly unansweredMs: number;
  readonly hasSeenHeartbeat: boolean;
}

export interface FailoverFacts
  extends FollowerFacts,
    Pick<BackupView, 'hasNewerFormat' | 'isRequested' | 'hasWritten' | 'hasDiverged' | 'isLeader' | 'isSeparate'> {
  readonly state: FailoverState;
  readonly nowMs: number;
  /** The backup's last record, or undefined if there is none. */
  readonly last: (LastRecord & Pick<Head, 'hash' | 'takeoverMs' | 'addresses' | 'hosts'>) | undefined;
  readonly probe: ProbeResult;
  /** The failover timeout of this node. */
  readonly takeoverMs: number;
  /** Whether the node was configured with join addresses. */
  readonly hasPeers: boolean;
  /** Whether gossip shows another live member of the writer's cluster. */
  readonly seesWriter: boolean;
  readonly isNewProcess: boolean;
  /** Whether an operator has declared the lost voters gone. */
  readonly isPermitted: boolean;
  /** Whether a missing voter has more durable storage than this node. See `HostFacts.lacksVolumeOf`. */
  readonly lacksVolume: boolean;
  /** Whether a voter with a disk has continued without this node's disk. See `HostFacts.isOutdatedBy`. */
  readonly isDiskOutdated: boolean;
}

/** Maps each failover state to the coarser state that `decideAction` uses. */
const viewStates = {
  reading: 'reading',
  starting: 'active',
  standby: 'standby',
  claiming: 'claiming',
  member: 'active',
  retired: 'standby',
} as const;

/** Derives the backup's state, as `decideAction` needs it, from the facts. */
export function viewOf(facts: FailoverFacts): BackupView {
  return {
    state: viewStates[facts.state.name],
    last: facts.last,
    hasNewerFormat: facts.hasNewerFormat,
    isRequested: facts.isRequested,
    isUnresponsive: untilUnresponsiveMs(facts) <= 0,
    isDiscovering: facts.usesDiscovery && facts.isNewProcess,
    // If instances are known to reach each other, a failed join is a network fault, and no reason for a handover.
    isUnreachable: isUnreachable(facts) && !hasNetwork(facts.last!),
    hasWritten: facts.hasWritten,
    hasDiverged: facts.hasDiverged,
    isLeader: facts.isLeader,
    isSeparate: facts.isSeparate ?? false,
    hasLostLeader: leaderlessMs(facts) >= electionMs,
    mayFailOver: failsOverAutomatically(facts) || facts.isPermitted,
  };
}

/**
 * Returns what prevents this node from joining or replacing the writer, or undefined if it may succeed without a delay
 * that an operator should know of.
 */
export function obstacleOf(facts: FailoverFacts): 'network' | 'volume' | 'newer-disk' | undefined {
  if (!facts.last) return undefined;
  const isWriterSilent = facts.probe.unansweredMs >= failoverTimeoutMs(facts);
  if (isWriterSilent && waitsForVolume(facts)) return 'volume';
  if (isWriterSilent && waitsForNewerDisk(facts) && untilUnresponsiveMs(facts) > 0) return 'newer-disk';
  if (!facts.isNewProcess) return undefined;
  return facts.usesDiscovery && isUnreachable(facts) && hasNetwork(facts.last) ? 'network' : undefined;
}

/** Whether this node may hold writes that the backup lacks. */
function hasData({ state, role }: FailoverFacts): boolean {
  return isStandby(state) ? hasUnsavedTail(state) : role !== 'none';
}

/** Whether this empty new process must not replace the writer, whose more durable storage may hold newer writes. */
function waitsForVolume(facts: FailoverFacts): boolean {
  return facts.lacksVolume && facts.isNewProcess && !hasData(facts) && !facts.isPermitted;
}

/** Whether this node gives a crashed voter time to return, because only its disk may have the last writes. */
function waitsForNewerDisk(facts: FailoverFacts): boolean {
  return facts.isDiskOutdated && !facts.isPermitted && !hasUnsavedTail(facts.state);
}

/**
 * Returns how much longer the probe must go unanswered before the writer is presumed dead. Returns infinity if silence
 * would not justify a failover.
 */
export function untilUnresponsiveMs(facts: FailoverFacts): number {
  const { state, last, probe } = facts;
  const verdict = state.name === 'standby' ? state.verdict : undefined;
  // This standby has already found the backup abandoned, and no record has been added since.
  if (last && verdict?.kind === 'vacant' && verdict.after === last.hash) return 0;
  // A released backup has no writer to probe. Without discovery, a new process still gives its peers time to restart.
  if (isVacant(facts) && (facts.usesDiscovery || !facts.isNewProcess)) return 0;
  if (waitsForVolume(facts)) return Number.POSITIVE_INFINITY;
  // If the backup is empty, only a node that still has the data may take over.
  if (!last && !hasData(facts)) return Number.POSITIVE_INFINITY;
  // A newcomer lets surviving members go first, because they may have writes that the backup lacks.
  const isNewcomer = !hasData(facts) && (!isStandby(state) || facts.isNewProcess);
  const mayHaveSurvivors = facts.seesWriter || (!facts.usesDiscovery && !isStandby(state));
  const shouldYield = (isNewcomer && mayHaveSurvivors) || facts.logRank === 'behind';
  const timeoutMs = (shouldYield ? yieldFactor : 1) * failoverTimeoutMs(facts);
  return Math.max(timeoutMs, waitsForNewerDisk(facts) ? newerDiskWaitMs : 0) - probe.unansweredMs;
}

/** Returns the failover timeout. The writer's lease is based on the writer's own timeout, which may be longer. */
function failoverTimeoutMs({ takeoverMs, last }: FailoverFacts): number {
  return Math.max(takeoverMs, last?.takeoverMs ?? 0);
}

/** Whether this node should give up joining the writer, although the writer may be running. */
function isUnreachable(facts: FailoverFacts): boolean {
  const { state, last, probe } = facts;
  if (!last) return false;
  if (state.name === 'standby' && state.verdict?.kind === 'unreachable' && state.verdict.writer === last.cluster)
    return true;
  const mayBeAlive = probe.hasSeenHeartbeat && !isSuspect(facts);
  if (state.name === 'member') return mayBeAlive && Math.min(probe.probedMs, leaderlessMs(facts)) >= joinMs;
  // The writer does not use discovery, so there is no address to join.
  if (!last.addresses && !facts.hasPeers) return true;
  // Wait longer if the writer is visible in gossip. A node that must write a large data set to disk appears there long
  // before it becomes leader.
  return mayBeAlive && probe.probedMs >= (facts.seesWriter ? visibleWriterJoinMs : joinMs);
}

/** Whether the writer has been silent for long enough that a failover is likely. */
function isSuspect(facts: FailoverFacts): boolean {
  return facts.probe.unansweredMs >= suspectFraction * failoverTimeoutMs(facts);
}

/** Returns how long this member has had no leader, or -1 if it has a leader or is not a member. */
function leaderlessMs({ state, nowMs }: FailoverFacts): number {
  return state.name === 'member' && state.leaderlessSinceMs !== undefined ? nowMs - state.leaderlessSinceMs : -1;
}

export interface ServiceFacts {
  /** Whether clients should wait during a failover, because they have no other node to use. */
  readonly holdsClients: boolean;
  /** False while a node that was serving clients is being replaced, until its replacement is ready. */
  readonly wasReady: boolean;
  /** The state of the leader's lease, whether or not this node is the leader. */
  readonly lease: LeaseState;
  readonly isStoreFailing: boolean;
  /** Whether this node has released the backup for a new process that could not join it. */
  readonly hasHandedOver: boolean;
  /** Whether the cluster has stopped accepting writes for a handover. See `Handover`. */
  readonly isSealed: boolean;
}

/** The error messages that clients receive while the node is unavailable. */
export const reasons = {
  replaced: "another cluster has taken over this cluster's data; connect to that cluster",
  handingOver: 'this cluster is handing over its data to a new cluster, and no longer accepts writes or reads',
  failingOver: 'this cluster has lost its majority, and is failing over through its backup; try again in a moment',
  leaseExpired: 'this cluster is unavailable until it reaches its backup, because a standby may have taken over',
} as const;

/**
 * Returns whether the node can serve current data, and if not, whether its clients wait or get errors. `normal` means
 * that the backup imposes no restriction, and `electing` is a short wait for an election or a lease renewal. Clients
 * are held during `failing-over`, and get errors while the node is `unavailable`.
 */
export function availabilityOf(facts: FailoverFacts, service: ServiceFacts): Availability {
  const { state, probe } = facts;
  const isReplaced = state.name === 'retired' && state.cause === 'replaced';
  const isWriterAlive = (probe.hasSeenHeartbeat || isReplaced) && !isSuspect(facts) && !isVacant(facts);
  const holdsExistingClients = service.holdsClients && !facts.isNewProcess;
  // Waiting helps only if a failover can happen, which needs a working object store and a dead writer.
  const mayHold = holdsExistingClients && !service.isStoreFailing && !isWriterAlive;
  const failingOver = { kind: 'failing-over', reason: reasons.failingOver } as const;
  if (isStandby(state)) {
    const reason = hasUnsavedTail(state) ? reasons.failingOver : reasons.replaced;
    const canJoin = facts.usesDiscovery ? facts.last?.addresses !== undefined : facts.seesWriter;
    const willRejoin = holdsExistingClients && canJoin && !service.hasHandedOver && !facts.hasNewerFormat;
    return { kind: mayHold || willRejoin ? 'failing-over' : 'unavailable', reason };
  }
  // A successor may accept writes before this cluster notices it, so reads end with the seal too. A cluster that has
  // lost its leader serves no reads anyway, and must accept an operator's takeover.
  if (service.isSealed && leaderlessMs(facts) < electionMs) return { kind: 'unavailable', reason: reasons.handingOver };
  if (service.lease === 'expired')
    return { kind: holdsExistingClients ? 'failing-over' : 'unavailable', reason: reasons.leaseExpired };
  if (holdsExistingClients && !service.wasReady) return failingOver;
  if (service.lease === 'confirming') return { kind: 'electing' };
  const isLeaderless = leaderlessMs(facts) >= 0;
  const expectsFailover = isLeaderless && failsOverAutomatically(facts) && !facts.isSeparate;
  if (!mayHold || !expectsFailover) return { kind: 'normal' };
  return leaderlessMs(facts) < electionMs + graceMs ? { kind: 'electing' } : failingOver;
}
