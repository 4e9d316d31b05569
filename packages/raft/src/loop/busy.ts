import type { Clock } from '@dcache/base';
import { type Message, MessageType, makeMessage, noNode, Role } from '../core/message.js';
import type { RawNode } from '../core/raw-node.js';

/** An announcement lasts for this many election timeouts. Peers close a connection that is silent for longer. */
const announcedTimeouts = 10;

/** A leader announces its work before it applies this many bytes of one entry. */
export const largeEntryBytes = 2_097_152;

/**
 * Work that blocks the event loop for longer than an election timeout, and that a node announces (docs/design/scripts.md#time-limits). For some time, its
 * silence then does not count: followers do not campaign while their connection to the leader is open, and a leader does not step
 * down. This only delays elections. Votes and leases do not depend on it.
 *
 * The announcement of a leader is a heartbeat with `reject`, which earlier versions take as a plain one. That of a follower is the
 * response to a heartbeat.
 */
export class BusyTime {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #durationMs: number;
  #term = 0;
  #untilMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>, electionTimeoutMs: number) {
    this.#clock = clock;
    this.#durationMs = announcedTimeouts * electionTimeoutMs;
  }

  /** Whether this node or the leader of this term has announced work that may still last. */
  covers(term: number): boolean {
    return term === this.#term && this.#clock.monotonicMs() < this.#untilMs;
  }

  /** Call it for each message of the current leader. */
  hear({ type, reject, term }: Message): void {
    if (type === MessageType.heartbeat && reject) this.#begin(term);
  }

  /** Returns the messages for an announcement. They carry no commit index and confirm no read, so they may overtake others. */
  announce(core: RawNode, isFull: boolean): readonly Message[] {
    const { id: from, role, leader, term } = core;
    this.#begin(term);
    if (role !== Role.leader)
      return leader === noNode
        ? []
        : [makeMessage(MessageType.heartbeatResponse, leader, { from, term, reject: isFull })];
    const { voters, votersOutgoing, learners } = core.status().confState;
    return [...new Set([...voters, ...votersOutgoing, ...learners])]
      .filter((id) => id !== from)
      .map((to) => makeMessage(MessageType.heartbeat, to, { from, term, reject: true }));
  }

  #begin(term: number): void {
    this.#term = term;
    this.#untilMs = this.#clock.monotonicMs() + this.#durationMs;
  }
}
