import type { Timing } from './config.ts';
import { LamportClock } from './lamport.ts';
import type { JoinIntent, LeaveIntent } from './message.ts';
import type { Roster } from './roster.ts';
import type { SerfQueues } from './serf-queues.ts';
import type { Timers } from './timers.ts';

export interface IntentsSetup {
  readonly name: string;
  readonly timing: Timing;
  readonly roster: Roster;
  readonly queues: SerfQueues;
  readonly timers: Timers;
  readonly isLeaving: () => boolean;
}

/**
 * Processes intents: announcements that a member is joining or leaving. They have Lamport times and are gossiped to all
 * members. For each member, the newest intent wins, regardless of arrival order.
 */
export class Intents {
  readonly clock: LamportClock = new LamportClock();
  readonly #setup: IntentsSetup;

  constructor(setup: IntentsSetup) {
    this.#setup = setup;
  }

  /** Processes a received intent, and rebroadcasts it if it is new. `raw` is its received encoding, if available. */
  receive(intent: JoinIntent | LeaveIntent, raw: Uint8Array | undefined): void {
    const { queues } = this.#setup;
    const isNew = this.apply(intent);
    if (isNew) queues.add(queues.intents, intent, raw);
  }

  /** Applies an intent, and returns whether it was new. A false leave intent for this member is refuted instead. */
  apply(intent: JoinIntent | LeaveIntent): boolean {
    const { name, roster, timers, isLeaving } = this.#setup;
    this.clock.witness(intent.lTime);
    if (intent.type === 'join') return roster.join(intent, timers.nowMs);
    if (intent.node === name && !isLeaving()) {
      // Another member claims that this member is leaving. Refute this with a newer join. This is also necessary if the
      // times are equal: a member that received the leave before our join of the same time ignores the join.
      if (intent.lTime >= roster.statusLTime(intent.node)) this.#announceJoinAt(this.clock.time);
      return false;
    }
    const isNew = roster.leave(intent, timers.nowMs);
    if (isNew && intent.prune) this.#prune(intent.node);
    return isNew;
  }

  /**
   * Broadcasts this member's join intent. Call it after a join has merged the pool's clock, so that the intent is newer
   * than any earlier intent for this name.
   */
  announceJoin(): void {
    this.#announceJoinAt(this.clock.next());
  }

  /** Announces that this member is leaving. `done` is called when the message has reached its retransmit limit. */
  announceLeave(done: () => void): LeaveIntent {
    const prune = false;
    return this.#announceLeaveOf(this.#setup.name, prune, done);
  }

  /**
   * Announces that another member has left. `done` is called when the message has reached its retransmit limit, or
   * immediately if there are no other members. With `prune`, the member is also removed from the member list.
   */
  forceLeave(node: string, prune: boolean, hasPeers: boolean, done: () => void): void {
    this.#announceLeaveOf(node, prune, hasPeers ? done : undefined);
    if (!hasPeers) done();
  }

  #announceJoinAt(lTime: number): void {
    const { name: node, queues } = this.#setup;
    const intent: JoinIntent = { type: 'join', lTime, node };
    this.apply(intent);
    queues.add(queues.intents, intent);
  }

  #announceLeaveOf(node: string, prune: boolean, done: (() => void) | undefined): LeaveIntent {
    const { queues } = this.#setup;
    const intent: LeaveIntent = { type: 'leave', lTime: this.clock.next(), node, prune };
    this.apply(intent);
    queues.add(queues.intents, intent, undefined, done);
    return intent;
  }

  /** Removes a member that was declared gone. A member that is still leaving is first given time to finish. */
  #prune(node: string): void {
    const { name, timing, roster, timers } = this.#setup;
    const status = roster.get(node)?.status;
    if (status === undefined || node === name) return;
    if (status !== 'leaving') {
      roster.erase(node);
      return;
    }
    timers.at(timers.nowMs + timing.broadcastTimeoutMs + timing.leavePropagateDelayMs, () => {
      const currentStatus = roster.get(node)?.status;
      if (currentStatus !== undefined && currentStatus !== 'alive') roster.erase(node);
    });
  }
}
