/** Identifies a node: a random integer from 1 to 2^52-1. Each new log gets a new ID. 0 means no node. */
export type NodeId = number;

export const noNode: NodeId = 0;

// These numbers are part of the protocol. Add new values at the end, and never renumber.
export const EntryType = {
  /** Not interpreted by Raft. A new leader's first entry has empty data. */
  normal: 0,
  /** `data` is one encoded `ConfChange`. */
  confChange: 1,
  /** `data` is an encoded `ConfChangeV2`: several changes at once with joint consensus. */
  confChangeV2: 2,
} as const;
export type EntryType = (typeof EntryType)[keyof typeof EntryType];

/** An entry of the replicated log. */
export interface Entry {
  /** The first entry has index 1. Below 2^53. */
  readonly index: number;
  readonly term: number;
  readonly type: EntryType;
  readonly data: Uint8Array;
}

/** This state must be durable before any response that depends on it is sent. (Raft §5, figure 2) */
export interface HardState {
  readonly term: number;
  /** The candidate that got this node's vote in `term`, or 0. */
  readonly vote: NodeId;
  readonly commit: number;
}

/** The members as of a log index. (Thesis §4.3) */
export interface ConfState {
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** The voters in the outgoing half of a joint configuration. Empty if the configuration is not joint. */
  readonly votersOutgoing: readonly NodeId[];
  /** Outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly NodeId[];
  /** Whether the leader ends the joint configuration automatically as soon as possible. */
  readonly autoLeave: boolean;
}

/** The last log entry that a snapshot replaces, and the members at that index. */
export interface SnapshotMetadata {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

/** The core does not read `data`. It is empty if the driver sends the state separately. */
export interface Snapshot {
  readonly metadata: SnapshotMetadata;
  readonly data: Uint8Array;
}

// These numbers are part of the protocol. Add new values at the end, and never renumber.
export const MessageType = {
  /** Tells the local node to start an election. The name is etcd's. */
  hup: 0,
  /** Tells the local leader to send heartbeats. */
  beat: 1,
  propose: 2,
  append: 3,
  appendResponse: 4,
  vote: 5,
  voteResponse: 6,
  snapshot: 7,
  heartbeat: 8,
  heartbeatResponse: 9,
  unreachable: 10,
  snapshotStatus: 11,
  /** Tells the local leader to step down unless a quorum has responded recently. */
  checkQuorum: 12,
  transferLeader: 13,
  /** Tells the target of a leadership transfer to start an election immediately. */
  timeoutNow: 14,
  readIndex: 15,
  readIndexResponse: 16,
  preVote: 17,
  preVoteResponse: 18,
  storageAppend: 19,
  storageAppendResponse: 20,
  storageApply: 21,
  storageApplyResponse: 22,
  forgetLeader: 23,
} as const;
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/** The address of the local thread that writes the log, for use in `from` and `to`. Never sent to other nodes. */
export const localAppendThread: NodeId = Number.MAX_SAFE_INTEGER;
/** The address of the local thread that applies entries, for use in `from` and `to`. Never sent to other nodes. */
export const localApplyThread: NodeId = Number.MAX_SAFE_INTEGER - 1;

/**
 * Any message between nodes. All types share one flat shape, so that V8 uses a single hidden class on the write path.
 * Create messages with `makeMessage`. A field that a type does not use is 0, false, empty or undefined. Messages are
 * immutable once the core has returned them; entries and snapshots are shared, not copied.
 *
 * Fields by type:
 * - `append`: index and logTerm of the entry before `entries`; commit.
 * - `appendResponse`: index; if reject: index is the refused one, rejectHint and logTerm tell where the logs may match.
 * - `vote`, `preVote`: index and logTerm of the candidate's last entry; context 1 for a leadership transfer.
 * - `voteResponse`, `preVoteResponse`: reject; a rejection by a former voter has commit and logTerm of a committed
 *   entry.
 * - `heartbeat`: commit, context. `heartbeatResponse`: context; reject if the disk has no room for more log. If index
 *   is set, the message is an unsolicited report that a lease holder has registered the entries up to that index as
 *   unapplied.
 * - `readIndex`: context; logTerm is the term of the reading node; index is the length of the lease that it asks
 *   for.
 * - `readIndexResponse`: context, index; a commit above 0 grants a lease (see `ReadState.leaseIndex`).
 * - `snapshot`: snapshot. `snapshotStatus`: reject.
 * - `transferLeader`: from is the next leader.
 * - `storageAppend`: entries; term, vote and commit of the hard state if term is not 0; snapshot; responses.
 * - `storageApply`: entries, responses.
 */
export interface Message {
  readonly type: MessageType;
  readonly to: NodeId;
  readonly from: NodeId;
  /** 0 for messages without a term: local messages, and forwarded proposals and reads. */
  readonly term: number;
  readonly logTerm: number;
  readonly index: number;
  readonly commit: number;
  readonly vote: NodeId;
  readonly reject: boolean;
  readonly rejectHint: number;
  /** An integer below 2^53 that is echoed in the response. 0 means none. */
  readonly context: number;
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | undefined;
  /** Messages to deliver when a `storageAppend` or `storageApply` is complete. Never sent to other nodes. */
  readonly responses: readonly Message[];
}

/** Whether this message type is internal to a node. Such messages are rejected if a peer sends them. */
export function isLocalType(type: MessageType): boolean {
  switch (type) {
    case MessageType.hup:
    case MessageType.beat:
    case MessageType.unreachable:
    case MessageType.snapshotStatus:
    case MessageType.checkQuorum:
    case MessageType.storageAppend:
    case MessageType.storageAppendResponse:
    case MessageType.storageApply:
    case MessageType.storageApplyResponse:
      return true;
    default:
      return false;
  }
}

/** Whether this type is a response. Responses from nodes that are not members are rejected. */
export function isResponseType(type: MessageType): boolean {
  switch (type) {
    case MessageType.appendResponse:
    case MessageType.voteResponse:
    case MessageType.heartbeatResponse:
    case MessageType.unreachable:
    case MessageType.readIndexResponse:
    case MessageType.preVoteResponse:
    case MessageType.storageAppendResponse:
    case MessageType.storageApplyResponse:
      return true;
    default:
      return false;
  }
}

/** Whether `id` is one of the local storage threads. */
export function isLocalThread(id: NodeId): boolean {
  return id === localAppendThread || id === localApplyThread;
}

/** Shared by all messages without entries, to avoid allocations. */
export const noEntries: readonly Entry[] = Object.freeze([]);
export const noMessages: readonly Message[] = Object.freeze([]);
export const noBytes: Uint8Array = new Uint8Array(0);

/** Creates a message. Fields that are not given are 0, false, empty or undefined. */
export function makeMessage(
  type: MessageType,
  to: NodeId,
  fields: { readonly [Field in keyof Message]?: Message[Field] | undefined } = {},
): Message {
  return newMessage(
    type,
    to,
    fields.from ?? noNode,
    fields.term ?? 0,
    fields.logTerm ?? 0,
    fields.index ?? 0,
    fields.commit ?? 0,
    fields.vote ?? noNode,
    fields.reject ?? false,
    fields.rejectHint ?? 0,
    fields.context ?? 0,
    fields.entries ?? noEntries,
    fields.snapshot,
    fields.responses ?? noMessages,
  );
}

/**
 * Creates an `append`. This runs for every follower and proposal, so it uses positional arguments to avoid an
 * allocation.
 */
export function makeAppend(
  to: NodeId,
  from: NodeId,
  term: number,
  logTerm: number,
  index: number,
  commit: number,
  entries: readonly Entry[],
): Message {
  const { append } = MessageType;
  return newMessage(
    append,
    to,
    from,
    term,
    logTerm,
    index,
    commit,
    /* vote */ noNode,
    /* reject */ false,
    /* rejectHint */ 0,
    /* context */ 0,
    entries,
    /* snapshot */ undefined,
    noMessages,
  );
}

/**
 * Creates an `appendResponse` that acknowledges all entries up to `index`. Uses positional arguments, like
 * `makeAppend`.
 */
export function makeAcknowledgement(to: NodeId, from: NodeId, term: number, index: number): Message {
  const { appendResponse } = MessageType;
  return newMessage(
    appendResponse,
    to,
    from,
    term,
    /* logTerm */ 0,
    index,
    /* commit */ 0,
    /* vote */ noNode,
    /* reject */ false,
    /* rejectHint */ 0,
    /* context */ 0,
    noEntries,
    /* snapshot */ undefined,
    noMessages,
  );
}

/** Every message is created here, so that all messages share one hidden class. */
export function newMessage(
  type: MessageType,
  to: NodeId,
  from: NodeId,
  term: number,
  logTerm: number,
  index: number,
  commit: number,
  vote: NodeId,
  reject: boolean,
  rejectHint: number,
  context: number,
  entries: readonly Entry[],
  snapshot: Snapshot | undefined,
  responses: readonly Message[],
): Message {
  return {
    type,
    to,
    from,
    term,
    logTerm,
    index,
    commit,
    vote,
    reject,
    rejectHint,
    context,
    entries,
    snapshot,
    responses,
  };
}

/** The roles of a node. (Raft §5.1; preCandidate: thesis §9.6) */
export const Role = {
  follower: 0,
  candidate: 1,
  leader: 2,
  preCandidate: 3,
} as const;
export type Role = (typeof Role)[keyof typeof Role];

/** State that is reported but not stored: the leader and the role of this node. */
export interface SoftState {
  /** 0 if unknown. */
  readonly leader: NodeId;
  readonly role: Role;
}

/** The response to `readIndex(context)`. The read may be served once `index` is applied. (Thesis §6.4) */
export interface ReadState {
  readonly index: number;
  readonly context: number;
  /**
   * Set if the leader granted the lease that this follower requested. The lease is usable only once this index is also
   * applied.
   */
  readonly leaseIndex?: number;
}
