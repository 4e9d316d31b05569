import { ByteReader, ByteWriter, type Clock, pause } from '#base';
import type { TransferReason } from '#raft';
import type { MemberLog } from '../../log/replicated-log.ts';
import { ForwardFrame, type FrameSender } from '../peers/forwarder.ts';
import type { Membership } from './membership.ts';

/** How many times a leadership transfer tries to promote a learner. */
const maxPromotionAttempts = 3;

/**
 * How long a departing node waits for its removal. Each membership or leader change restarts this timeout.
 */
const leaveTimeoutMs = 3_000;
/**
 * Timeout for the whole departure. The leader removes nodes one at a time, which can take seconds if many leave on a
 * busy machine. If voters stop before they are removed, the remaining members rely on those voters' leave notices to
 * continue (`leave-notices.ts`).
 */
const maxLeaveMs = 9_000;
/** Interval between requests, because the leader may change. */
const retryMs = 250;

/**
 * How long a departing leader waits for leave requests from other voters, in milliseconds. It removes those voters
 * first, so that none of them becomes its successor.
 */
const leaveRequestWaitMs = 300;
/** Interval at which a departing leader checks whether those voters have been removed. */
const pollIntervalMs = 20;
/** How long the last voter waits for a learner to respond. Right after a quorum check, no learner counts as active. */
const successorTimeoutMs = 1_000;

/**
 * The outcome of a departure. The node has `left` the configuration, remains as the `last` voter, or is `unheard`,
 * meaning that no leader removed it in time. A leader does not remove a node whose vote is still needed.
 */
export type DepartureResult = 'left' | 'last' | 'unheard';

/**
 * Removes a stopping node that will not return under its Raft ID. The node transfers leadership and then asks the
 * leader to remove it, so that the remaining nodes keep a quorum. The last voter first promotes another member, and
 * stays if there is none.
 *
 * Several nodes may leave concurrently. Two of them must not pass leadership back and forth until both have exited,
 * because that would leave a third node without a quorum.
 *
 * The request is an empty frame, so a node can remove only itself. The response is one byte, with 1 for success.
 *
 * This class also transfers leadership for a node that remains a member (`transferLeadership` and `transferTo`).
 */
export class Departure {
  readonly #log: MemberLog;
  readonly #sender: FrameSender;
  readonly #clock: Clock;
  readonly #membership: Pick<Membership, 'hasLeavingVoters'>;
  #onResponse: ((isRemoved: boolean) => void) | undefined;

  constructor(log: MemberLog, sender: FrameSender, clock: Clock, membership: Pick<Membership, 'hasLeavingVoters'>) {
    this.#log = log;
    this.#sender = sender;
    this.#clock = clock;
    this.#membership = membership;
  }

  /** Processes a response frame. */
  receive(payload: Uint8Array): void {
    this.#onResponse?.(new ByteReader(payload).u8() === 1);
  }

  /** Tries to leave the cluster, for at most `maxLeaveMs`. Never rejects. */
  async leave(): Promise<DepartureResult> {
    const startMs = this.#clock.monotonicMs();
    let deadlineMs = startMs + leaveTimeoutMs;
    let lastFingerprint = '';
    let wasMember = false;
    let hasWaitedForRequests = false;
    let successorWaitedMs = 0;
    while (this.#clock.monotonicMs() < deadlineMs) {
      const { confState } = this.#log.status();
      const membershipFingerprint = [this.#log.leader(), confState.voters, confState.learners].join(' ');
      if (membershipFingerprint !== lastFingerprint)
        deadlineMs = Math.min(this.#clock.monotonicMs() + leaveTimeoutMs, startMs + maxLeaveMs);
      lastFingerprint = membershipFingerprint;
      const isMember = confState.voters.includes(this.#log.id) || confState.learners.includes(this.#log.id);
      // A node that has a leader but is not in its own configuration may have been added without having applied that
      // yet. It must still be removed, because the others would count its vote.
      if (!isMember && (wasMember || this.#log.leader() === 0)) return 'left';
      wasMember ||= isMember;
      const successor = this.#isLastVoter() ? this.#findSuccessor() : undefined;
      if (this.#isLastVoter() && successor === undefined) {
        if (confState.learners.length === 0 || successorWaitedMs >= successorTimeoutMs) return 'last';
        successorWaitedMs += pollIntervalMs;
        await pause(this.#clock, pollIntervalMs);
        continue;
      }
      if (this.#log.leader() === this.#log.id) {
        // A leader takes one step per iteration. It lets other leaving voters go first, ensures that it has a
        // successor, and transfers leadership. It then requests its removal like any follower.
        if (!hasWaitedForRequests) await pause(this.#clock, leaveRequestWaitMs);
        else if (this.#membership.hasLeavingVoters) await pause(this.#clock, pollIntervalMs);
        else if (successor !== undefined) await this.#promote(successor);
        else await this.#transfer(deadlineMs - this.#clock.monotonicMs());
        hasWaitedForRequests = true;
      } else if (await this.#requestRemoval()) return 'left';
    }
    return 'unheard';
  }

  /**
   * Transfers the leadership to another voter, if this node is the leader and another voter can take over. Never
   * rejects.
   */
  async transferLeadership(): Promise<void> {
    if (this.#log.leader() === this.#log.id && !this.#isLastVoter()) await this.#transfer(leaveTimeoutMs);
  }

  /** Transfers leadership to a member, promoting it first if it is a learner. Returns whether that succeeded. */
  async transferTo(id: number, reason: TransferReason = 'request'): Promise<boolean> {
    // Promotion may need retries, because no learner counts as active right after a quorum check.
    const isLearner = (): boolean => this.#log.status().confState.learners.includes(id);
    for (let attempt = 0; attempt < maxPromotionAttempts && isLearner(); attempt++) await this.#promote(id);
    return this.#log.transferLeadership(id, reason).then(
      () => true,
      () => false,
    );
  }

  /**
   * Transfers leadership. If no other voter has free disk space, a voter with a full disk is chosen, so that at least
   * reads continue. Resolves when the transfer succeeds, shortly after it fails, or after `timeoutMs`.
   */
  async #transfer(timeoutMs: number): Promise<void> {
    const transfer = this.#log
      .transferLeadership(undefined, 'shutdown')
      // There may be no suitable voter now. The caller tries again.
      .catch(() => pause(this.#clock, retryMs));
    await Promise.race([transfer, pause(this.#clock, timeoutMs)]);
  }

  #isLastVoter(): boolean {
    const { voters } = this.#log.status().confState;
    return voters.length === 1 && voters[0] === this.#log.id;
  }

  /** The learner that can take over from the last voter. */
  #findSuccessor(): number | undefined {
    const { progress, confState } = this.#log.status();
    if (confState.learners.length === 0) return undefined;
    const candidates = progress.filter(({ isLearner, isActive }) => isLearner && isActive);
    return candidates.sort((a, b) => b.matchIndex - a.matchIndex)[0]?.id;
  }

  async #promote(id: number): Promise<void> {
    // Promotion fails if the learner is too far behind or another change is in progress. The caller retries.
    await this.#log.changeMember({ type: 'promote', id }).catch(() => pause(this.#clock, retryMs));
  }

  /** Asks the leader once to remove this node. Resolves to false unless it confirms within `retryMs`. */
  #requestRemoval(): Promise<boolean> {
    return new Promise((resolve) => {
      const settle = (isRemoved: boolean): void => {
        cancelTimeout();
        this.#onResponse = undefined;
        resolve(isRemoved);
      };
      const cancelTimeout = this.#clock.after(retryMs, () => settle(false));
      this.#onResponse = (isRemoved) => {
        // After a refusal, wait for the timeout, then ask the current leader.
        if (isRemoved) settle(true);
      };
      const leader = this.#log.leader();
      if (leader !== 0) this.#sender.sendFrame(leader, ForwardFrame.leaveRequest, new Uint8Array());
    });
  }
}

/** The leader's response to a leave request. */
export function departureResponse(isRemoved: boolean): Uint8Array {
  return new ByteWriter(1).u8(isRemoved ? 1 : 0).copy();
}
