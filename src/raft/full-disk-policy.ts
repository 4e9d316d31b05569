import type { Clock, Logger } from '#base';
import { type NodeId, noNode, Role } from './core/message.ts';
import type { RawNode } from './core/raw-node.ts';
import type { PeerStatus, Status } from './core/ready.ts';
import type { RaftError } from './errors.ts';
import type { LogStorage } from './log/storage.ts';
import { bestSuccessor } from './members/membership.ts';
import { diskFullError, transferringError } from './write/refusals.ts';

export interface FullDiskPolicyOptions {
  readonly storage: Pick<LogStorage, 'isFull'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly electionTimeoutMs: number;
  /** Whether a witness (an external tiebreaker) may vote in a cluster of two voters. */
  readonly hasWitness?: boolean;
  readonly core: () => RawNode;
  /** Starts a leadership transfer to this voter. The core cancels it after an election timeout. */
  readonly transfer: (to: NodeId) => void;
  /**
   * Returns the target of a transfer that is waiting for lent leases to expire. The core does not know about it yet.
   */
  readonly successor: () => NodeId | undefined;
}

/**
 * Pauses between rounds of transfer attempts, in election timeouts. Each pause is twice as long as the last, up to the
 * maximum.
 */
const initialPauseTimeouts = 2;
const maxPauseTimeouts = 8;
/** Writes wait this many election timeouts for the vote of a witness, which may be unreachable. */
const witnessWaitTimeouts = 8;

/**
 * How suitable a voter is as the next leader.
 * - `none`: it is not known to have free disk space, or it has not responded for an election timeout.
 * - `lagging`: it has free space, but is missing entries.
 * - `upToDate`: it has free space and the complete log.
 */
const Suitability = { none: 0, lagging: 1, upToDate: 2 } as const;
type Suitability = (typeof Suitability)[keyof typeof Suitability];

/**
 * `open`: the leader accepts writes. `transferring`: writes should be retried soon, because a leadership transfer,
 * a witness's vote or the voters' disk reports are pending. `closed`: writes are rejected because disks are full.
 */
type WriteState = 'open' | 'transferring' | 'closed';

function suitabilityOf({ hasRoom, isSilent, matchIndex }: PeerStatus, { lastIndex }: Status): Suitability {
  if (hasRoom !== true || isSilent) return Suitability.none;
  return matchIndex === lastIndex ? Suitability.upToDate : Suitability.lagging;
}

/**
 * Decides what a leader does when disks are full.
 *
 * - This node is full, but a quorum of the voters has space: it transfers the leadership to a voter with space. It
 *   tries each of them for one election timeout. If none takes over, it rejects writes, and tries again after a pause,
 *   which doubles each time. A voter that has become more suitable is tried again immediately.
 * - No quorum has space: writes could not be committed, so it rejects them. It stays leader, because no other node
 *   could accept writes either.
 * - One of two voters is full, and there is a witness: the voter with space takes or keeps the leadership, and
 *   continues alone once the witness has voted.
 *
 * Leadership cannot alternate between full disks: it only moves to a node with space, and that node can write at least
 * one more segment.
 */
export class FullDiskPolicy {
  readonly #options: FullDiskPolicyOptions;
  /** Whether the disk was full at the last `poll`. */
  #isFull = false;
  #writeState: WriteState = 'open';
  #hasLoggedRejection = false;
  /**
   * The voters that were tried since the last pause, with their suitability at that time. They are tried again only
   * when it has increased.
   */
  readonly #triedVoters = new Map<NodeId, Suitability>();
  /** Number of pauses since this leader's disk became full. */
  #pauseCount = 0;
  #pausedUntilMs: number | undefined;
  /** When this leader began waiting for the witness's vote. Undefined if it is not waiting. */
  #awaitsWitnessSinceMs: number | undefined;

  constructor(options: FullDiskPolicyOptions) {
    this.#options = options;
  }

  /**
   * Returns the error to reject writes with, or undefined if the leader accepts them. This runs for every write, so it
   * calls `poll`, which may start a leadership transfer, only if the disk is full or was at the last poll.
   */
  checkWritable(): RaftError | undefined {
    if (this.#isFull || this.#options.storage.isFull) this.poll();
    if (this.#writeState === 'open') return undefined;
    return this.#writeState === 'transferring' ? transferringError() : diskFullError(this.#options.core().status());
  }

  /** Calls `poll` if the disk has filled up or regained space. Call it in every iteration of the core loop. */
  pollIfChanged(): void {
    if (this.#isFull !== this.#options.storage.isFull) this.poll();
  }

  /**
   * Tells the core whether the disk is full. On the leader, also decides whether to accept writes or transfer
   * leadership. Call it on every tick.
   */
  poll(): void {
    const core = this.#options.core();
    this.#isFull = this.#options.storage.isFull;
    core.setFull(this.#isFull);
    const isLeader = core.role === Role.leader;
    if (isLeader && this.#isFull) {
      this.#readmitImprovedVoters(this.#status(core));
    } else {
      this.#triedVoters.clear();
      this.#pauseCount = 0;
      this.#pausedUntilMs = undefined;
    }
    this.#writeState = isLeader ? this.#applyPolicy(core) : 'open';
    this.#logTransition(core);
  }

  /** Computes the leader's `#writeState` from the rules in the class comment. May start a leadership transfer. */
  #applyPolicy(core: RawNode): WriteState {
    // 'won' if a quorum has free disk space, 'lost' if it does not, and 'pending' if too few voters have reported.
    const { room: spaceQuorum } = core;
    const { hasWitness, clock, electionTimeoutMs } = this.#options;
    // `partner` is the other voter of a two-voter cluster.
    if (spaceQuorum === 'lost' && hasWitness && core.partner !== undefined) {
      if (this.#isFull) return this.#offerLeadership(core) ? 'transferring' : 'closed';
      this.#awaitsWitnessSinceMs ??= clock.monotonicMs();
      const waitedMs = clock.monotonicMs() - this.#awaitsWitnessSinceMs;
      return waitedMs < witnessWaitTimeouts * electionTimeoutMs ? 'transferring' : 'closed';
    }
    this.#awaitsWitnessSinceMs = undefined;
    if (spaceQuorum === 'lost') return 'closed';
    if (!this.#isFull) return 'open';
    // The next heartbeat responses will show which voters have space. After an election timeout, unresponsive voters
    // count as full.
    if (spaceQuorum === 'pending') return 'transferring';
    return this.#offerLeadership(core) ? 'transferring' : 'closed';
  }

  /**
   * Voters whose transfer failed are tried again when they have become more suitable: they respond again, have free
   * space again, or have received the complete log.
   */
  #readmitImprovedVoters(status: Status): void {
    for (const peer of status.peers) {
      const oldSuitability = this.#triedVoters.get(peer.id);
      if (oldSuitability === undefined) continue;
      const suitability = suitabilityOf(peer, status);
      const isBetter = suitability > oldSuitability;
      if (isBetter && status.leadTransferee !== peer.id) this.#triedVoters.delete(peer.id);
      // Otherwise, update the recorded suitability. Ignore a drop to `lagging`, which is usually brief.
      else if (isBetter || suitability === Suitability.none) this.#triedVoters.set(peer.id, suitability);
    }
  }

  /** Returns the core's status, with `leadTransferee` also covering a transfer that is waiting for leases to expire. */
  #status(core: RawNode): Status {
    const status = core.status();
    return { ...status, leadTransferee: this.#options.successor() ?? status.leadTransferee };
  }

  /** Tries to transfer leadership to a voter with free space. Returns whether a transfer is in progress. */
  #offerLeadership(core: RawNode): boolean {
    const status = this.#status(core);
    if (status.leadTransferee !== noNode) return true;
    const { clock, logger, electionTimeoutMs, transfer } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#pausedUntilMs !== undefined && nowMs >= this.#pausedUntilMs) {
      this.#pausedUntilMs = undefined;
      this.#triedVoters.clear();
    }
    const canLead = (peer: PeerStatus): boolean => suitabilityOf(peer, status) !== Suitability.none;
    const to = bestSuccessor(status, (peer) => canLead(peer) && !this.#triedVoters.has(peer.id));
    if (to === undefined) {
      if (this.#pausedUntilMs === undefined) {
        const pauseTimeouts = Math.min(initialPauseTimeouts * 2 ** this.#pauseCount, maxPauseTimeouts);
        this.#pausedUntilMs = nowMs + pauseTimeouts * electionTimeoutMs;
        this.#pauseCount++;
      }
      return false;
    }
    this.#triedVoters.set(to, suitabilityOf(status.peers.find(({ id }) => id === to)!, status));
    const level = this.#pauseCount === 0 ? 'warn' : 'debug';
    logger[level]({ to }, 'this disk is full; transferring leadership to a node with free space');
    transfer(to);
    return true;
  }

  /** Logs once when the leader starts rejecting writes, and once when it accepts them again. */
  #logTransition(core: RawNode): void {
    const { logger } = this.#options;
    if (this.#writeState === 'closed' && !this.#hasLoggedRejection) {
      this.#hasLoggedRejection = true;
      const { full, silent } = diskFullError(core.status());
      logger.error({ full, silent }, 'rejecting writes because disks are full');
    } else if (this.#writeState === 'open' && this.#hasLoggedRejection) {
      this.#hasLoggedRejection = false;
      if (core.role === Role.leader) logger.info({}, 'accepting writes again because disk space is available');
    }
  }
}
