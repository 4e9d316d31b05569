import { RecentWait } from '#base';
import { DcacheError, type ErrorCode, NotAppendedError, type Reply } from '#protocol/commands';
import {
  type ConfState,
  type MembershipChange,
  RaftError,
  type RaftErrorCode,
  type RaftNode,
  type RaftStatus,
  type TransferReason,
} from '#raft';

/**
 * The interface between the server and the consensus algorithm. `RaftReplicatedLog` implements it; another algorithm
 * would need another class. Log positions are Raft indexes.
 */
export interface ReplicatedLog {
  /** The ID of this node in the log's configuration. */
  readonly id: number;
  /** The ID of the leader. 0 if it is unknown. */
  leader(): number;
  /**
   * Appends an entry on the leader. Resolves with its replies when it is applied on this node. Rejects with a
   * `NotAppendedError` if the entry is definitely not in the log, and with a `DcacheError` for any other failure.
   */
  append(data: Uint8Array): Promise<readonly Reply[]>;
  /**
   * Resolves when this node has applied all writes acknowledged before the call. The caller must then read
   * synchronously.
   */
  readBarrier(): Promise<void>;
  /**
   * Returns a promise if the leader must wait for earlier entries before appending more. This applies to entries with
   * an unknown outcome: those from previous leaders, and those on which `append` has given up. The promise resolves
   * when they are applied, and rejects like `append`.
   */
  settled(): Promise<void> | undefined;
  status(): RaftStatus;
  /** Proposes a membership change, and resolves to the new configuration. Rejects with a `DcacheError`. */
  changeMember(change: MembershipChange): Promise<ConfState>;
  /**
   * Transfers leadership to `to`, or to the most suitable voter. A node with a full disk is not eligible, unless
   * the reason is a `shutdown` and there is no alternative.
   */
  transferLeadership(to?: number, reason?: TransferReason): Promise<void>;
  /** Calls `listener` whenever the known leader changes. Returns a function that removes the listener. */
  onLeaderChange(listener: () => void): () => void;
}

export type MemberLog = Pick<ReplicatedLog, 'id' | 'leader' | 'status' | 'changeMember' | 'transferLeadership'>;

/**
 * Implements the log with in-process Raft. It is created before its `RaftNode`, and rejects requests until the node is
 * running.
 */
export class RaftReplicatedLog implements ReplicatedLog {
  /** Whether any read has passed its barrier since the node started. */
  hasPassedBarrier = false;
  /** The latest long wait for the leader to confirm a read. */
  readonly barrierWait: RecentWait = new RecentWait();
  readonly #nameOf: (id: number) => string | undefined;
  readonly #onStall: () => void;
  #node: RaftNode<readonly Reply[]> | undefined;
  /** The leader's Raft ID, or 0 if it is unknown. */
  #leader = 0;
  #leaderTerm = 0;
  #isSettled = false;
  #settleBarrier: Promise<void> | undefined;
  /** The Raft node's most recent read barrier, and the promise that its callers share. */
  #barrier: Promise<number> | undefined;
  #sharedBarrier: Promise<void> = Promise.resolve();

  /**
   * `nameOf` returns the name of a member, for error messages. `onStall` is called when this leader cannot commit an
   * entry in time.
   */
  constructor(nameOf: (id: number) => string | undefined, onStall: () => void = noop) {
    this.#nameOf = nameOf;
    this.#onStall = onStall;
  }

  /** The latest long write to the log. */
  get appendWait(): RecentWait | undefined {
    return this.#node?.stats().appendWait;
  }

  /** Must be called before the node starts, so that no leader change is missed. */
  attach(node: RaftNode<readonly Reply[]>): void {
    this.#node = node;
    node.on('leader-change', ({ leader, term }) => {
      this.#leader = leader ?? 0;
      this.#leaderTerm = leader === undefined ? 0 : term;
      this.#isSettled = false;
      this.#settleBarrier = undefined;
    });
  }

  /** The Raft node. Throws a `DcacheError` if `attach` has not been called yet. */
  get node(): RaftNode<readonly Reply[]> {
    if (this.#node) return this.#node;
    throw startingError();
  }

  get id(): number {
    return this.node.id;
  }

  get isLeader(): boolean {
    return this.#leader !== 0 && this.#leader === this.id;
  }

  /** Like `announceBusy`, but lasts until the returned function is called. */
  holdBusy(): () => void {
    return this.#node?.holdBusy() ?? (() => {});
  }

  /** Tells the followers that this leader may be unresponsive for a while, so that they start no election. */
  announceBusy(): void {
    this.#node?.announceBusy();
  }

  /** Sends entries and the commit index to a member immediately, instead of batching them. */
  hurry(to: number): void {
    this.#node?.hurry(to);
  }

  /** The other members, according to the applied entries. */
  otherMemberIds(): readonly number[] {
    if (!this.#node) return [];
    const { voters, learners } = this.#node.status().confState;
    return [...voters, ...learners].filter((id) => id !== this.id);
  }

  leader(): number {
    return this.#leader;
  }

  /** The term of the current leader. 0 if it is unknown. */
  get leaderTerm(): number {
    return this.#leaderTerm;
  }

  /** Set `freesSpace` if the entry adds no data. It may then use the last remaining space on a full disk. */
  append(data: Uint8Array, freesSpace = false): Promise<readonly Reply[]> {
    const term = this.#leaderTerm;
    return this.node.propose(data, { freesSpace }).catch((error: unknown) => {
      // An error with a cause is a fatal local failure, so it does not indicate slow voters.
      const hasTimedOut = error instanceof RaftError && error.code === 'unknown-outcome' && error.cause === undefined;
      if (hasTimedOut && term === this.#leaderTerm) this.#markStalled();
      if (error instanceof RaftError && error.code === 'disk-full')
        throw new DcacheError('disk-full', `${this.#describeFullDisks(error)}; nothing was done`, { cause: error });
      rethrowTranslated(error);
    });
  }

  /** Calls `run` once before Raft processes this event loop turn, so that its proposals are sent in the same turn. */
  beforeTurn(run: () => void): void {
    if (this.#node) this.#node.beforeTurn(run);
    else setImmediate(run);
  }

  /** Whether this node is the leader and `settled` has nothing to wait for. */
  get isSettled(): boolean {
    return this.#isSettled;
  }

  /** See `ReplicatedLog.settled`. On an unsettled leader, the first call starts a barrier that later calls share. */
  settled(): Promise<void> | undefined {
    if (this.#isSettled || this.#leader !== this.id) return undefined;
    if (this.#settleBarrier) return this.#settleBarrier;
    // A new leader's log ends with an entry from its own term (Raft §8).
    const settleBarrier = this.node.applyBarrier().then(
      () => {
        // A leader change has made this barrier obsolete.
        if (this.#settleBarrier !== settleBarrier) return;
        this.#isSettled = true;
        this.#settleBarrier = undefined;
      },
      (error) => {
        if (this.#settleBarrier === settleBarrier) this.#settleBarrier = undefined;
        rethrowTranslated(error);
      },
    );
    this.#settleBarrier = settleBarrier;
    return settleBarrier;
  }

  readBarrier(): Promise<void> {
    if (!this.#node) return Promise.reject(startingError());
    const barrier = this.#node.readBarrier('linearizable');
    // All reads in one event loop turn share a promise.
    if (barrier !== this.#barrier) {
      this.#barrier = barrier;
      this.#sharedBarrier = barrier.then(this.#onBarrierPassed.bind(undefined, performance.now()), rethrowTranslated);
    }
    return this.#sharedBarrier;
  }

  readonly #onBarrierPassed = (startMs: number): void => {
    this.barrierWait.record(startMs, performance.now());
    this.hasPassedBarrier = true;
  };

  /** Requests a new read lease for this node. */
  renewLease(): void {
    this.#node?.renewLease();
  }

  /**
   * Returns the number of milliseconds during which no other node can become leader, or 0 if this node cannot be sure
   * that it is the leader.
   */
  lendLease(): number {
    return this.#node?.lendLease() ?? 0;
  }

  status(): RaftStatus {
    return this.node.status();
  }

  /** Excludes permanently lost voters from majorities. See `RaftNode.forsakeVoters` for the parameters. */
  forsakeVoters(ids: readonly number[], opening?: Uint8Array, minTerm = 0): void {
    this.node.forsakeVoters(ids, opening, minTerm);
  }

  /** Returns the configuration after each membership change that is in the log but has not been applied. */
  pendingMembers(): readonly ConfState[] {
    return this.node.pendingMembers();
  }

  /** Permanently stops this node from voting and from acknowledging entries. */
  retire(): void {
    this.node.retire();
  }

  async changeMember(change: MembershipChange): Promise<ConfState> {
    try {
      return await this.node.changeMembership(change).catch(rethrowTranslated);
    } catch (error) {
      // Unlike a write, a membership change is not retried on the next leader, because its members may differ.
      if (!(error instanceof NotAppendedError)) throw error;
      throw new DcacheError('no-leader', `${error.message}; nothing was done`, { cause: error });
    }
  }

  async transferLeadership(to?: number, reason?: TransferReason): Promise<void> {
    try {
      await this.node.transferLeadership(to, reason);
    } catch (error) {
      if (!(error instanceof RaftError && error.code === 'disk-full')) throw error;
      const reason = 'a leader with a full disk cannot accept writes';
      throw new DcacheError('precondition-failed', `${this.#describeFullDisks(error)}: ${reason}`, { cause: error });
    }
  }

  onLeaderChange(listener: () => void): () => void {
    const onChange = (): void => listener();
    this.node.on('leader-change', onChange);
    return () => void this.node.off('leader-change', onChange);
  }

  /** Marks the log as unsettled after a proposal timed out. The entry is still in the log and may be applied later. */
  #markStalled(): void {
    if (!this.#isSettled || this.node.status().role !== 'leader') return;
    this.#isSettled = false;
    this.#onStall();
  }

  /** Names the nodes with full disks, because the client may be connected to another node. */
  #describeFullDisks({ full, silent }: RaftError): string {
    const formatNames = (ids: readonly number[]): string =>
      ids.map((id) => `${this.#nameOf(id) ?? id}${id === this.id ? ' (the leader)' : ''}`).join(' and ');
    const unreachable = silent.length === 0 ? '' : `, and ${formatNames(silent)} cannot be reached`;
    return `no disk space is left for the log on ${formatNames(full)}${unreachable}`;
  }
}

/** Explains why a leader cannot commit its entries. */
export function stallMessage(isInMemory: boolean): string {
  const resources = isInMemory ? 'their network and CPU' : 'their disks and their network';
  return `the cluster cannot accept writes, because a majority of the voters is not storing entries in time; check ${resources}`;
}

/** Maps Raft error codes to server error codes. */
const errorCodeByRaftCode: Partial<Record<RaftErrorCode, ErrorCode>> = {
  busy: 'busy',
  'not-caught-up': 'busy',
  refused: 'precondition-failed',
  'disk-full': 'disk-full',
  'too-large': 'too-large',
  stopped: 'stopping',
  'unknown-outcome': 'unknown-outcome',
  aborted: 'unknown-outcome',
  io: 'unknown-outcome',
};

/**
 * These codes guarantee that the leader did not append the entry. During a leadership transfer, the next leader will
 * soon accept it.
 */
const notAppendedCodes: ReadonlySet<RaftErrorCode> = new Set(['not-leader', 'no-leader', 'handing-over', 'lost']);

function startingError(): DcacheError {
  return new DcacheError('no-leader', 'this node is starting; try again in a moment');
}

function noop(): void {}

function rethrowTranslated(error: unknown): never {
  if (!(error instanceof RaftError)) throw error;
  // Raft's message refers to the leader by its ID, which means nothing to a client.
  if (error.code === 'not-leader') throw new NotAppendedError('this node is not the leader', { cause: error });
  if (notAppendedCodes.has(error.code)) throw new NotAppendedError(error.message, { cause: error });
  throw new DcacheError(errorCodeByRaftCode[error.code] ?? 'internal', error.message, { cause: error });
}
