import { type Clock, pause } from '@dcache/base';
import type { ReplicatedLog } from '../log/replicated-log.js';
import { ForwardFrame, type FrameSender } from '../peers/forwarder.js';

/** How long a voter has to respond, in milliseconds. Gossip needs about a second to tell the address of one that has restarted. */
const respondMs = 3_000;
/** Interval between requests, because a connection may have to be opened first. In milliseconds. */
const askEveryMs = 20;

/**
 * Finds out which voters run now. Gossip notices a crash only after seconds, and the log may still have the former address of a
 * node. So it asks each voter over the connections that Raft uses. The request is that of `Recovery`, which every version answers.
 */
export class RollCall {
  readonly #log: Pick<ReplicatedLog, 'id' | 'status'>;
  readonly #sender: FrameSender;
  readonly #clock: Clock;
  /** The nodes that have responded, for each call that runs. */
  readonly #calls = new Set<Set<number>>();

  constructor(log: Pick<ReplicatedLog, 'id' | 'status'>, sender: FrameSender, clock: Clock) {
    this.#log = log;
    this.#sender = sender;
    this.#clock = clock;
  }

  /** Processes the response of a node. */
  receive(from: number): void {
    for (const responded of this.#calls) responded.add(from);
  }

  /** Resolves with no ids as soon as a majority of the other voters has responded. Otherwise with the silent ones. */
  async missingVoters(): Promise<readonly number[]> {
    const responded = new Set<number>();
    const endMs = this.#clock.monotonicMs() + respondMs;
    this.#calls.add(responded);
    try {
      for (;;) {
        // A voter that has left meanwhile does not count.
        const others = this.#log.status().confState.voters.filter((id) => id !== this.#log.id);
        const silent = others.filter((id) => !responded.has(id));
        if (2 * silent.length < others.length || others.length === 0) return [];
        if (this.#clock.monotonicMs() >= endMs) return silent;
        for (const id of silent) this.#sender.sendFrame(id, ForwardFrame.dataRequest, new Uint8Array());
        await pause(this.#clock, askEveryMs);
      }
    } finally {
      this.#calls.delete(responded);
    }
  }
}
