import { type Message, MessageType } from '#raft';
import type { Scheduler } from '../scheduler.ts';

interface Held {
  readonly from: number;
  readonly message: Message;
}

const maxHeld = 60;
/** Maximum delay after an election. */
const maxLateMs = 60;

/**
 * Delivers second copies of responses to a leader after the next election, when they are most harmful: another node is
 * leader then, or the same one in a later term.
 */
export class LateResponses {
  /** Probability that a response has such a copy. */
  share = 0;
  /** Number of delivered copies. */
  count = 0;
  readonly #scheduler: Scheduler;
  readonly #deliver: (from: number, to: number, message: Message) => void;
  #held: Held[] = [];

  constructor(scheduler: Scheduler, deliver: (from: number, to: number, message: Message) => void) {
    this.#scheduler = scheduler;
    this.#deliver = deliver;
  }

  /** Called for each sent message. */
  see(from: number, message: Message): void {
    const isAnswer = message.type === MessageType.appendResponse || message.type === MessageType.heartbeatResponse;
    if (this.share === 0 || !isAnswer || message.reject || !this.#scheduler.chance(this.share)) return;
    this.#held.push({ from, message });
    if (this.#held.length > maxHeld) this.#held.splice(this.#scheduler.below(maxHeld), 1);
  }

  /** Called after an election. */
  release(): void {
    const scheduler = this.#scheduler;
    const isDue = (): boolean => scheduler.chance(0.5);
    this.#held = this.#held.filter((held) => {
      if (!isDue()) return true;
      this.count++;
      scheduler.after(scheduler.between(0, maxLateMs), () => this.#deliver(held.from, held.message.to, held.message));
      return false;
    });
  }
}
