import type { RecentWait } from '#base';
import type { ConfChangeV2 } from './core/conf-change.ts';
import type { LogReader } from './core/log-reader.ts';
import { type ConfState, type NodeId, noNode, type SnapshotMetadata } from './core/message.ts';
import type { PeerStatus, Status } from './core/ready.ts';
import type { RaftError } from './errors.ts';
import type { HistogramSnapshot } from './histogram.ts';
import type { LogStorage } from './log/storage.ts';

/** The current role of a node. */
export type RaftRole = 'follower' | 'candidate' | 'leader' | 'pre-candidate';

const noVoters: ReadonlySet<NodeId> = new Set();

/** Role names, indexed by the core's numeric `Role`. */
const roleNames: readonly RaftRole[] = ['follower', 'candidate', 'leader', 'pre-candidate'];

/** The replication progress of a member, as known to the leader. */
export interface MemberProgress {
  readonly id: NodeId;
  readonly isLearner: boolean;
  /** The highest index that is known to be in its log. */
  readonly matchIndex: number;
  /**
   * Whether the leader is searching for the last matching entry (`probe`), sending entries (`replicate`) or sending a
   * snapshot (`snapshot`).
   */
  readonly state: 'probe' | 'replicate' | 'snapshot';
  /** Whether it has responded since the last quorum check, which was at most one election timeout ago. */
  readonly isActive: boolean;
  /** Whether the member has free disk space. Undefined until it has reported this to the leader. */
  readonly hasRoom: boolean | undefined;
}

/** The current state of a node. */
export interface RaftStatus {
  readonly id: NodeId;
  readonly term: number;
  readonly role: RaftRole;
  /** Undefined when unknown. */
  readonly leader: NodeId | undefined;
  readonly commitIndex: number;
  /** The last index in the state machine. At most `commitIndex`, except shortly after a snapshot was installed. */
  readonly appliedIndex: number;
  /** The term of the entry at `appliedIndex`. */
  readonly appliedTerm: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The term of the entry at `lastIndex`. It is 0 if there is no such entry, or if the node has not started yet. */
  readonly lastTerm: number;
  /** The membership as of `appliedIndex`. */
  readonly confState: ConfState;
  /** The voters that `forsakeVoters` excluded, until they are removed. */
  readonly forsaken: ReadonlySet<NodeId>;
  /** The progress of all members, including this node. Empty unless this node is the leader. */
  readonly progress: readonly MemberProgress[];
  /** False while the state machine is being restored. Even stale reads are not allowed during a restore. */
  readonly isReadable: boolean;
  /** Whether this node's disk is full. */
  readonly isDiskFull: boolean;
  /** How long the log has had a write pending without completing any, in milliseconds. 0 if no write is pending. */
  readonly writingForMs: number;
}

/** Counters since startup, and current gauges. Durations are in seconds, sizes in bytes. */
export interface RaftStats {
  readonly proposals: number;
  readonly proposalsRefused: number;
  readonly pendingProposals: number;
  readonly pendingReads: number;
  /** Number of quorum rounds for reads. Many reads can share one round. */
  readonly readRounds: number;
  readonly appliedEntries: number;
  readonly leaderChanges: number;
  /**
   * Number of elections that this node won after a pre-vote. This excludes leadership transfers, which skip the
   * pre-vote.
   */
  readonly timeoutElections: number;
  readonly messagesSent: number;
  readonly messagesReceived: number;
  /**
   * Number of rejected messages: misaddressed messages, vote requests received while this node is withholding its vote,
   * and appends received while too many entries are waiting to be applied.
   */
  readonly messagesRefused: number;
  readonly snapshotsSent: number;
  readonly snapshotsInstalled: number;
  readonly snapshotsWritten: number;
  readonly logBytes: number;
  readonly isDiskFull: boolean;
  /** The longest delay of a tick, which shows how long the event loop was blocked. */
  readonly maxTickDelaySeconds: number;
  /** Time from proposing an entry to applying it on this node. */
  readonly commitLatency: HistogramSnapshot;
  /** Time taken for a log write to become durable. */
  readonly appendLatency: HistogramSnapshot;
  /** The latest long write to the log. */
  readonly appendWait?: RecentWait | undefined;
}

export interface LeaderChange {
  /** Undefined when unknown. */
  readonly leader: NodeId | undefined;
  readonly term: number;
}

export interface MembershipChanged {
  readonly change: ConfChangeV2;
  readonly confState: ConfState;
  readonly index: number;
}

export interface SnapshotInstalled {
  readonly from: NodeId;
  readonly index: number;
  readonly term: number;
}

export interface SnapshotSent {
  readonly to: NodeId;
  readonly index: number;
  readonly stateBytes: number;
}

/** The events of a `RaftNode`, with the arguments of their listeners. */
export interface RaftEvents {
  'leader-change': [LeaderChange];
  'membership-change': [MembershipChanged];
  /** A snapshot from another node has replaced the state. */
  'snapshot-installed': [SnapshotInstalled];
  'snapshot-sent': [SnapshotSent];
  /** The node has stopped after an error, and the process should exit. The error is thrown if there is no listener. */
  fatal: [RaftError];
}

/**
 * Builds a node's status. `core` is undefined until the node has started. `state` holds the index, term and membership
 * that the state machine has reached.
 */
export function describeStatus(
  id: NodeId,
  core: Status | undefined,
  log: LogReader & Pick<LogStorage, 'isFull'>,
  state: SnapshotMetadata,
  isReadable: boolean,
  writingForMs: number,
): RaftStatus {
  const hardState = core === undefined ? log.initialState().hardState : undefined;
  // Use a single object literal, because merging objects is several times slower.
  return {
    id,
    term: core?.term ?? hardState!.term,
    role: core === undefined ? 'follower' : roleNames[core.role]!,
    leader: core === undefined || core.leader === noNode ? undefined : core.leader,
    commitIndex: core?.commit ?? hardState!.commit,
    appliedIndex: state.index,
    appliedTerm: state.term,
    firstIndex: log.firstIndex(),
    lastIndex: core?.lastIndex ?? log.lastIndex(),
    lastTerm: core?.lastTerm ?? 0,
    confState: state.confState,
    forsaken: core?.forsaken ?? noVoters,
    progress: core === undefined ? [] : core.peers.map((peer) => progressOf(peer, id)),
    isReadable,
    isDiskFull: log.isFull,
    writingForMs,
  };
}

function progressOf(peer: PeerStatus, self: NodeId): MemberProgress {
  return {
    id: peer.id,
    isLearner: peer.isLearner,
    matchIndex: peer.matchIndex,
    state: peer.state,
    isActive: peer.id === self || peer.recentActive,
    hasRoom: peer.hasRoom,
  };
}
