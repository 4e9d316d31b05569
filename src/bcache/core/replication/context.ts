// A node's replication state, such as which updates it has seen and which it is waiting for. The functions in
// `send.ts`, `receive-*.ts`, `full-state.ts` and `departed.ts` operate on it.
//
// An origin is one run of a node, and a position counts the updates seen from an origin. A dot is the cluster time at
// which an update was issued. A full state is a copy of all records of a peer. It is partial if that peer has evicted
// keys, and a top-up is a further transfer that fetches those keys from another peer.

import type { Random } from '#base';
import type { Change } from '../record/change.ts';
import { ClusterTime } from '../record/cluster-time.ts';
import type { Voucher } from '../store/merge.ts';
import type { LocalStore } from '../store/store.ts';
import type { Effects, ReplicatorEvent, ReplicatorStats } from './effects.ts';
import { UpdateLog } from './log.ts';
import { encodeMessage, type Message, type PositionEntry, Readiness, type Status } from './message.ts';
import { Outbox } from './outbox.ts';
import { type Position, Positions } from './positions.ts';
import type { Refetch, StateDonor, StateReceiver } from './state-transfer.ts';

export interface ReplicatorOptions {
  /** This node's id. Unique among the live nodes. */
  readonly node: string;
  /** Identifies this run of the node, from 1 to 2^52. It changes on every restart. */
  readonly incarnation: number;
  readonly store: LocalStore;
  readonly random: Random;
  /** How long deletions and departed nodes are remembered. */
  readonly deletionDelayMs: number;
  /** Interval at which a node compares positions with a random peer. Default 1000. */
  readonly exchangeMs?: number;
  /** Size limit for the log of recent updates that peers can fetch. Default 32 MiB. */
  readonly logBytes?: number;
  /** Called with each record from a peer, after it was merged or rejected. */
  readonly onReceive?: ((record: Change) => void) | undefined;
  /** Called with the complete record after this node has stored a value or deleted a key. */
  readonly onWrite?: ((change: Change) => void) | undefined;
}

/** Information from a peer's latest positions message. */
export interface PeerReport {
  readonly entries: readonly PositionEntry[];
  readonly status: Status | undefined;
  /** A value of `Readiness`. */
  readonly readiness: number;
  readonly hasData: boolean;
  /** Whether the peer is ready and has data, so that a new node can become ready by copying its state. */
  readonly isSource: boolean;
}

/**
 * A voucher is a peer's assurance that its records were current when it issued them (`voucher.ts`). This one covers
 * the records that `origin` issued after `dot`.
 */
export interface PeerVoucher {
  readonly origin: string;
  readonly dot: number;
  readonly voucher: Voucher;
}

/** Tracks the search for missing keys after this node received a partial state. See `top-up.ts`. */
export interface TopUp {
  /** The positions of that state. A peer that is behind them may hold values that were deleted or overwritten. */
  readonly positions: readonly PositionEntry[];
  /** Peers whose records this node has fully merged. They are not asked for another transfer. */
  readonly taken: Set<string>;
  /**
   * Whether the last top-up added keys. If not, peers of the same size are not worth a transfer. Initially true, so
   * that one such peer is tried.
   */
  hasGained: boolean;
  /**
   * How many more keys than this node a peer may report without triggering a transfer. This grows when a transfer adds
   * no keys, which shows that peers count keys that have expired or exceed this node's namespace limits.
   */
  surplus: number;
  /** Monotonic time at which the node stops waiting for further peers. */
  readonly endMs: number;
}

/**
 * The reported key count excludes keys that expire within this time, because they would be gone before a peer could
 * copy them.
 */
const minRemainingTtlMs = 2_000;
/** Counting scans all keys, so the result is cached for this long, unless the store's size changes by over 0.1%. */
const recountIntervalMs = 200;
const defaultExchangeMs = 1_000;
const defaultLogBytes = 32 * 1024 * 1024;

/** The shared state of replication. */
export class ReplicatorContext {
  readonly stats: ReplicatorStats = {
    sent: 0,
    received: 0,
    applied: 0,
    pulls: 0,
    states: 0,
    nonsense: 0,
  };
  readonly store: LocalStore;
  readonly random: Random;
  readonly deletionDelayMs: number;
  readonly exchangeMs: number;
  readonly onReceive: ((record: Change) => void) | undefined;
  readonly onWrite: ((change: Change) => void) | undefined;
  readonly time: ClusterTime = new ClusterTime();
  /** The monotonic time of the last `advance`; -1 before it is known. */
  monotonicMs = -1;

  /** How much this node has seen of each origin. `own` is its own origin, under which it issues its updates. */
  readonly positions: Positions = new Positions();
  readonly own: Position;
  /** Recent updates of all origins. */
  readonly log: UpdateLog;
  /** This node's updates that will be sent at the end of the event loop turn. */
  readonly outbox: Outbox = new Outbox();

  /** The live members other than this node. */
  peers: readonly string[] = [];
  /** Each peer's current origin, as reported by that peer. */
  readonly peerOrigins: Map<string, string> = new Map();
  /** Monotonic time of the last message from any peer, or -1 if there has been none. */
  heardAtMs = -1;
  /** Monotonic time before which the log keeps the updates that all peers have confirmed (`history.ts`). */
  trimAtMs = 0;
  /** Monotonic time of the next comparison with a random peer. */
  exchangeAtMs = 0;

  /** Whether this node has the data of a ready peer, or no such peer exists. */
  isReady = false;
  /** Whether the transport is still trying addresses, in which case `peers` may be incomplete. */
  isSearching = false;
  /** Monotonic time at which `isReady` was first set. */
  readyAtMs: number = Number.POSITIVE_INFINITY;
  /** Whether the `ready` event was emitted. That happens once `isReady` is set and no top-up is pending. */
  isAnnounced = false;
  topUp: TopUp | undefined;
  /** Whether this node has copied a partial state, so that it may lack values without having dropped any. */
  hasPartialState = false;
  /** What this node has yet to request from each peer, because its limits have changed. */
  readonly refetches: Map<string, Refetch> = new Map();
  /** Monotonic time at which this node started postponing a state transfer from a peer with fewer keys. */
  postponedAtMs: number = Number.NEGATIVE_INFINITY;
  /** The positions of this node when it began to close. Undefined until then. */
  finalSync: readonly PositionEntry[] | undefined;
  readonly peerReports: Map<string, PeerReport> = new Map();
  /** Whether all peers have reported and none is a source (see `PeerReport.isSource`). */
  hasNoSource = false;
  /**
   * Whether this node was disconnected for so long that its peers may have forgotten deletions. If so, it must receive
   * a full state before it sends updates.
   */
  isStale = false;
  /** The incoming state transfer. */
  receiver: StateReceiver | undefined;
  /** The outgoing state transfers. */
  donors: StateDonor[] = [];
  /** The ID of each peer's latest state request. */
  readonly requests: Map<string, number> = new Map();
  /** The ID for this node's next state request. */
  nextRequest: number;

  /**
   * The dot from which this node has received every update individually. Some earlier updates were only covered by a
   * full state. It starts at 1 because 0 means "no voucher" on the wire.
   */
  receivedSince = 1;
  /** The value of `updates` (a count, not a time) when this node last sent its peers a voucher. */
  vouchedAt: number = Number.NEGATIVE_INFINITY;
  /** The latest voucher from each peer. */
  readonly vouchers: Map<string, PeerVoucher> = new Map();
  /** Monotonic time at which this node was last receiving a state or had no peers, or -1 before the first tick. */
  unsettledAtMs = -1;
  /** The last result of `countLastingKeys`, with the size of the store and the monotonic time at that moment. */
  #cachedKeyCount = { keys: 0, size: 0, atMs: Number.NEGATIVE_INFINITY };

  #messages: { to: string | undefined; bytes: Uint8Array }[] = [];
  #events: ReplicatorEvent[] = [];

  constructor(options: ReplicatorOptions) {
    this.store = options.store;
    this.random = options.random;
    this.deletionDelayMs = options.deletionDelayMs;
    this.exchangeMs = options.exchangeMs ?? defaultExchangeMs;
    this.onReceive = options.onReceive;
    this.onWrite = options.onWrite;
    this.log = new UpdateLog(options.logBytes ?? defaultLogBytes);
    this.own = this.positions.get(`${options.node}/${options.incarnation.toString(36)}`);
    // Peers detect duplicate requests by ID, so a restarted node must not reuse IDs.
    this.nextRequest = 1 + options.random.below(2 ** 40);
  }

  /**
   * The readiness to report to peers. A node that became ready while alone reports `waiting` while it receives a state.
   */
  get readiness(): number {
    if (this.isReady) return this.receiver === undefined ? Readiness.ready : Readiness.waiting;
    return this.hasNoSource ? Readiness.withoutSource : Readiness.waiting;
  }

  /** The status to report to peers. Reading it may refresh the cached key count. */
  get status(): Status {
    const isPartial = this.store.hasDropped || this.topUp !== undefined;
    return { keys: this.countLastingKeys(), isPartial, isClosing: this.finalSync !== undefined };
  }

  /** Counts the keys that do not expire soon. The result is cached. */
  countLastingKeys(): number {
    const { entries } = this.store;
    const { size, atMs } = this.#cachedKeyCount;
    if (this.monotonicMs - atMs > recountIntervalMs || Math.abs(entries.size - size) > size / 1000)
      this.#cachedKeyCount = {
        keys: entries.countLasting(minRemainingTtlMs),
        size: entries.size,
        atMs: this.monotonicMs,
      };
    return this.#cachedKeyCount.keys;
  }

  /** Number of updates that this node has issued or received. */
  get updates(): number {
    return this.own.seen + this.stats.received;
  }

  randomPeer(): string | undefined {
    return this.peers.length === 0 ? undefined : this.peers[this.random.below(this.peers.length)];
  }

  send(to: string, message: Message): void {
    this.sendBytes(to, encodeMessage(message));
  }

  /** Queues an encoded message for one peer, or for all peers if `to` is undefined. */
  sendBytes(to: string | undefined, bytes: Uint8Array): void {
    this.#messages.push({ to, bytes });
  }

  emit(event: ReplicatorEvent): void {
    this.#events.push(event);
  }

  /** Removes and returns the queued messages and events, for the driver to carry out. */
  take(): Effects {
    const effects = {
      messages: this.#messages,
      events: this.#events,
      hasMore: this.donors.some((donor) => donor.canSend) || (this.receiver?.unconfirmed ?? 0) > 0,
    };
    this.#messages = [];
    this.#events = [];
    return effects;
  }
}
