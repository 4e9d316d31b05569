import { randomInt } from 'node:crypto';
import { type Clock, equalBytes, pause } from '#base';
import type { RespStream, StreamListener } from '#redis';
import { ForwardFrame } from '../../cluster/peers/forwarder.ts';
import type { Peers } from '../../cluster/peers/peers.ts';
import type { RaftReplicatedLog } from '../../log/replicated-log.ts';
import { Backlog, type Batch, isLater, isSamePosition, type Position, type Slice } from './backlog.ts';
import { Sequencer, type StreamMembers } from './sequencer.ts';
import {
  type Append,
  BacklogState,
  decodeStreamFrame,
  encodeStreamFrame,
  FrameType,
  type Report,
  type StreamFrame,
} from './stream-codec.ts';

/** The polling interval while waiting for a delivery or a new leader. */
const waitPollMs = 5;

/** The retransmission interval, in milliseconds. The timer does not run while the stream is idle. */
const tickMs = 100;
/** How long a stopping leader waits for its successor to collect the backlog, in milliseconds. */
const successorTimeoutMs = 1_000;

export interface MessageStreamOptions {
  readonly log: Pick<
    RaftReplicatedLog,
    'id' | 'isLeader' | 'isSettled' | 'leader' | 'leaderTerm' | 'settled' | 'status'
  >;
  readonly links: Pick<Peers, 'sendFrame' | 'sendInOrder'>;
  /** The backlog's size limit. A follower that falls behind by more than about twice this size misses messages. */
  readonly backlogBytes: number;
  readonly requestTimeoutMs: number;
  /** Whether requests should keep waiting after `requestTimeoutMs`. */
  readonly keepsWaiting?: () => boolean | undefined;
  readonly clock: Clock;
}

/** A request from this node whose batch has not appeared in the stream yet. */
interface PendingRequest {
  /** The request's sequence number within this process. */
  readonly request: number;
  readonly body: Uint8Array;
  readonly deadlineMs: number;
  /** Whether a leader may have received it. */
  wasSent: boolean;
  /**
   * The stream position at which the request was sent, or undefined if it must be sent again. It is not resent merely
   * for being slow, because an open connection never loses a request.
   */
  sentPosition: Position | undefined;
}

/** The listener of a node that serves no Redis clients. It still numbers, keeps and reports batches. */
const noListener: StreamListener = { count: () => new Uint8Array(), deliver: () => {}, fail: () => {}, gap: () => {} };

/**
 * Puts the pub/sub messages of all nodes in a total order, in memory and outside the Raft log
 * (docs/design/messages.md#the-message-stream).
 *
 * A node sends its messages to the leader, one request at a time. The leader's `Sequencer` numbers each request as a
 * batch and sends it to all nodes. The sender learns the outcome by finding the batch in its own stream.
 *
 * Invariants:
 * - A node delivers the batches in order, or reports a gap.
 * - A batch is delivered only when two nodes have it: by a follower on arrival, and by the leader after the first
 *   acknowledgment. The stream therefore survives the loss of any one node, and a slow follower delays no other node.
 * - A node that has reported its backlog to a new leader accepts nothing from an earlier term.
 *
 * For example, leader A dies after sending batch 8 only to B. C is elected, collects B's backlog, and continues with
 * batch 9. B resends its pending request, and C numbers it unless batch 8 was that request.
 */
export class MessageStream implements RespStream {
  /**
   * The marker (ASCII `m`) carried by each log entry whose script or transaction publishes. It lets a new leader detect
   * that the entry's messages were lost.
   */
  readonly receipt: Uint8Array = Uint8Array.of(0x6d);
  readonly backlogBytes: number;
  listener: StreamListener = noListener;
  readonly #options: MessageStreamOptions;
  readonly #backlog: Backlog;
  /** A random ID for this process. Together with a request number, it identifies this node's batches in the stream. */
  readonly #originId = randomInt(1, 2 ** 48 - 1);
  #members: StreamMembers = { followers: [], hasOtherVoter: true };
  /** Set from this node's election until a later leader continues the stream. */
  #sequencer: Sequencer | undefined;
  /** The highest term in which this node has responded to a leader or has been the leader itself. */
  #term = 0;
  /** The leader of `#term` once this node has caught up with its stream, and 0 until then. */
  #syncedLeader = 0;
  /** The last term in which this node was elected without the voters that had lost their logs. */
  #recoveryTerm = 0;
  /**
   * Whether the backlog has every batch that this node ever acknowledged. False after a restart or a gap, until the
   * node catches up.
   */
  #isBacklogComplete = false;
  /** The index of the last applied log entry that published messages. */
  #publishingIndex = 0;
  /**
   * The index of the entry whose messages `sendCommitted` gets next. That call follows the apply step, in which a deposed
   * leader may also have applied the entries of later leaders.
   */
  #unsentIndex = 0;
  /** The number of this node's latest request. */
  #lastRequestNumber = 0;
  /** The last term in which a leader accepted one of this node's requests. */
  #lastAcceptedTerm = 0;
  #pending: PendingRequest | undefined;
  #cancelTick: (() => void) | undefined;
  #isStopped = false;

  constructor(options: MessageStreamOptions) {
    this.#options = options;
    this.backlogBytes = options.backlogBytes;
    this.#backlog = new Backlog(options.backlogBytes);
  }

  /** Whether messages must go through the stream. False on a leader without followers. */
  get isUsed(): boolean {
    const isAlone = this.isOpen && this.#sequencer !== undefined && this.#members.followers.length === 0;
    return !isAlone;
  }

  /** Whether this node has caught up with the current leader's stream. */
  get isOpen(): boolean {
    return this.#syncedLeader !== 0 && this.#term === this.#options.log.leaderTerm;
  }

  /** The Raft ID of the leader whose stream this node follows. Undefined on the leader, and while catching up. */
  get remoteLeader(): number | undefined {
    return this.#syncedLeader === 0 || this.#sequencer ? undefined : this.#syncedLeader;
  }

  /** Asks the leader to add a batch. Only one request may be pending; `listener` receives its outcome. */
  send(body: Uint8Array): void {
    const deadlineMs = this.#options.clock.monotonicMs() + this.#options.requestTimeoutMs;
    this.#pending = { request: ++this.#lastRequestNumber, body, deadlineMs, wasSent: false, sentPosition: undefined };
    this.#sendPending();
    this.#scheduleTick();
  }

  /** On the leader, adds the messages of its own log entry that was just applied. */
  sendCommitted(bodies: readonly Uint8Array[]): void {
    // Only the last batch completes the entry's messages. The others pass 0, which leaves `coveredIndex` unchanged.
    for (const [at, body] of bodies.entries())
      this.#sequencer?.add(body, at === bodies.length - 1 ? this.#unsentIndex : 0);
    this.#unsentIndex = 0;
    this.#scheduleTick();
  }

  /** Resolves when this node has delivered the messages of all applied entries, or after the request timeout. */
  async committedDelivered(): Promise<void> {
    const index = this.#publishingIndex;
    await this.#waitWhile(
      () => this.isUsed && this.#backlog.delivered.coveredIndex < index,
      this.#options.requestTimeoutMs,
    );
  }

  /** Records that the entry at `index` published messages. Call this for each receipt as its entry is applied. */
  onReceiptApplied(receipt: Uint8Array, index: number): void {
    if (!equalBytes(receipt, this.receipt)) return;
    const { isSettled, leaderTerm } = this.#options.log;
    // The sequencer may not have started yet: a busy log can reject the barrier in `onLeaderChange`, and then run a
    // script before that barrier is retried.
    if (isSettled && leaderTerm > this.#term) this.#startSequencer(leaderTerm);
    if (leaderTerm === this.#sequencer?.term) this.#sequencer.checkCovered();
    this.#publishingIndex = index;
    if (this.#unsentIndex <= this.#backlog.last.coveredIndex) this.#unsentIndex = index;
    if (this.#sequencer) this.#scheduleTick();
  }

  /** Handles a stream frame from a peer. Throws a `BytesError` if it is malformed. */
  receive(from: number, payload: Uint8Array): void {
    const frame = decodeStreamFrame(payload);
    if (frame.term < this.#term) return;
    const sequencer = frame.term === this.#sequencer?.term ? this.#sequencer : undefined;
    if (sequencer) this.#scheduleTick();
    switch (frame.type) {
      case FrameType.request:
        return sequencer?.handleRequest(from, frame);
      case FrameType.ack:
        return sequencer?.handleAck(from, frame);
      case FrameType.report:
        return sequencer?.handleReport(from, frame);
      case FrameType.collect:
        this.#enterTerm(frame.term);
        return void this.#send(from, this.#buildReport(frame.position));
      case FrameType.append:
        this.#enterTerm(frame.term);
        return this.#handleAppend(from, frame);
    }
  }

  /** Call this on every leader change. A new leader starts its sequencer once it has applied all earlier entries. */
  onLeaderChange(): void {
    const { log, clock } = this.#options;
    const term = log.leaderTerm;
    if (term !== this.#sequencer?.term) this.#sequencer?.retire();
    if (!log.isLeader) return;
    // `forsaken` lists the voters that the election ignored because they had lost their logs.
    if (log.status().forsaken.size > 0) this.#recoveryTerm = term;
    const startIfCurrent = (): void => {
      if (log.leaderTerm === term && term > this.#term) this.#startSequencer(term);
    };
    const retryLater = (): void => {
      clock.after(tickMs, () => {
        if (!this.#isStopped) this.onLeaderChange();
      });
    };
    Promise.resolve(log.settled()).then(startIfCurrent, retryLater);
  }

  /**
   * Call this when the members change, or when a connection to `reconnectedId` opens. A leader updates its followers,
   * and a follower that has reconnected to its leader resends the pending request.
   */
  membersChanged(reconnectedId?: number): void {
    if (reconnectedId === this.#syncedLeader) this.#sendPending();
    if (!this.#sequencer || !this.#options.log.isLeader) return;
    const { log } = this.#options;
    const { voters, votersOutgoing, learners } = log.status().confState;
    const followers = [...new Set([...voters, ...votersOutgoing, ...learners])].filter((id) => id !== log.id);
    this.#members = {
      followers,
      hasOtherVoter: followers.some((id) => !learners.includes(id)),
    };
    this.#sequencer.membersChanged(reconnectedId);
    this.#scheduleTick();
  }

  /** Call this when a connection ends. If it carried the pending request, the next tick resends that request. */
  linkDown(id: number): void {
    if (this.#pending && id === this.#syncedLeader) this.#pending.sentPosition = undefined;
  }

  /** Waits until the new leader has taken over the stream. Call this after transferring leadership. */
  async waitForSuccessor(): Promise<void> {
    const { log } = this.#options;
    await this.#waitWhile(
      () => this.#sequencer !== undefined && !log.isLeader && log.leader() !== 0,
      successorTimeoutMs,
    );
  }

  stop(): void {
    this.#isStopped = true;
    this.#sequencer?.retire();
    this.#cancelTick?.();
    this.#failPending('unsent');
  }

  async #waitWhile(shouldWait: () => boolean, maxMs: number): Promise<void> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + maxMs;
    while (!this.#isStopped && shouldWait() && clock.monotonicMs() < deadlineMs) await pause(clock, waitPollMs);
  }

  #enterTerm(term: number): void {
    if (term <= this.#term) return;
    this.#term = term;
    this.#syncedLeader = 0;
    this.#sequencer?.retire();
  }

  #startSequencer(term: number): void {
    this.#enterTerm(term);
    this.#unsentIndex = 0;
    this.#sequencer = new Sequencer(
      {
        backlog: this.#backlog,
        backlogBytes: this.backlogBytes,
        hasLostVoters: term === this.#recoveryTerm,
        members: () => this.#members,
        publishingIndex: () => this.#publishingIndex,
        send: (to, frame) => this.#send(to, frame),
        count: (body) => this.listener.count(body),
        deliver: this.#deliver,
        adopt: (slice) => this.#adopt(slice),
        onOpen: () => this.#onCaughtUp(this.#options.log.id),
      },
      this.#buildReport(this.#backlog.delivered),
    );
    this.membersChanged();
  }

  /** Describes this node's backlog for a new leader that is at position `after`. */
  #buildReport(after: Position): Report {
    const backlog = this.#backlog;
    const followerState = this.#isBacklogComplete ? BacklogState.complete : BacklogState.incomplete;
    const backlogState = this.#sequencer?.hasOpened ? BacklogState.sequencer : followerState;
    const slice = isLater(backlog.last, after) ? backlog.slice(after) : { after, start: backlog.last, batches: [] };
    return { type: FrameType.report, term: this.#term, backlogState, slice };
  }

  /**
   * On a follower, acknowledges and delivers the leader's batches, or rejects them if they are for another position.
   */
  #handleAppend(leader: number, { term, token, lastNumber, floor, slice }: Append): void {
    const backlog = this.#backlog;
    const isRejected = !isSamePosition(slice.after, backlog.delivered);
    if (!isRejected) {
      this.#sequencer = undefined;
      this.#adopt(slice);
    }
    const position = isRejected ? backlog.delivered : backlog.last;
    this.#send(leader, { type: FrameType.ack, term, token, isRejected, position });
    if (isRejected) return;
    backlog.deliverUpTo(position.number, this.#deliver);
    backlog.trim(floor);
    if (position.number === lastNumber) this.#onCaughtUp(leader);
  }

  /** Replaces the undelivered batches with a slice. Reports a gap if the slice does not continue the backlog. */
  #adopt({ after, start, batches }: Slice): void {
    const backlog = this.#backlog;
    if (isSamePosition(after, start)) backlog.dropUndelivered();
    else {
      backlog.reset(start);
      this.#isBacklogComplete = false;
      // Term 0 means that this node has delivered nothing yet, so no subscriber depends on the stream.
      if (after.term !== 0) this.listener.gap();
      if (this.#pending?.wasSent) this.#failPending('retry');
    }
    for (const batch of batches) backlog.append(batch);
  }

  #onCaughtUp(leader: number): void {
    this.#isBacklogComplete = true;
    if (this.#syncedLeader === leader) return;
    this.#syncedLeader = leader;
    this.#sendPending();
  }

  readonly #deliver = ({ position, origin, request, body, counts }: Batch): void => {
    const isOwn = origin === this.#originId && request === this.#pending?.request;
    if (isOwn) {
      this.#pending = undefined;
      this.#lastAcceptedTerm = position.term;
    }
    this.listener.deliver(body, isOwn ? counts : undefined);
  };

  #sendPending(): void {
    const pending = this.#pending;
    if (pending) pending.sentPosition = undefined;
    // Wait for a current leader. Sending to a former leader would only leave the request's outcome unknown.
    if (!pending || this.#syncedLeader === 0 || this.#options.log.leader() === 0) return;
    const { links } = this.#options;
    const { request, body } = pending;
    const position = this.#backlog.delivered;
    const frame = {
      type: FrameType.request,
      term: this.#term,
      position,
      origin: this.#originId,
      request,
      body,
    } as const;
    if (this.#sequencer) this.#sequencer.handleRequest(this.#syncedLeader, frame);
    // Use the connection that carries the subscriber counts, so that the leader receives those first.
    else if (links.sendInOrder(this.#syncedLeader, ForwardFrame.messages, encodeStreamFrame(frame)) !== 'sent') return;
    pending.wasSent = true;
    pending.sentPosition = position;
  }

  /** Fails the pending request with `outcome`, or with `unknown` if a leader may have received its messages. */
  #failPending(outcome: 'retry' | 'unsent'): void {
    const pending = this.#pending;
    this.#pending = undefined;
    if (pending) this.listener.fail(pending.wasSent && pending.body.length > 0 ? 'unknown' : outcome);
  }

  #send(to: number, frame: StreamFrame): boolean {
    return this.#options.links.sendFrame(to, ForwardFrame.messages, encodeStreamFrame(frame)) === 'sent';
  }

  /** Schedules the next retransmission check. After `stop`, fails the pending request instead. */
  #scheduleTick(): void {
    if (this.#isStopped) this.#failPending('unsent');
    else this.#cancelTick ??= this.#options.clock.after(tickMs, () => this.#tick());
  }

  /** Times out or resends the pending request, and lets the sequencer retransmit. */
  #tick(): void {
    this.#cancelTick = undefined;
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#pending && nowMs >= this.#pending.deadlineMs && !this.#options.keepsWaiting?.())
      this.#failPending('unsent');
    const sentPosition = this.#pending?.sentPosition;
    // A leader ignores a node's first request if the request's position is no longer in its backlog.
    const mayBeIgnored =
      sentPosition && this.#lastAcceptedTerm !== this.#term && !this.#backlog.canResumeFrom(sentPosition);
    if (!sentPosition || mayBeIgnored) this.#sendPending();
    const sequencerNeedsTick = this.#sequencer?.tick();
    if (sequencerNeedsTick || this.#pending) this.#scheduleTick();
  }
}
