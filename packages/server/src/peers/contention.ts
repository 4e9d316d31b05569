import type { Clock } from '@dcache/base';
import type { GroupCommit } from '../log/group-commit.js';
import { Turns } from '../log/turns.js';
import type { FrameSender } from './forwarder.js';
import { JobLink } from './job-link.js';
import { TurnTaker } from './turn-taker.js';

export interface ContentionParts {
  readonly sender: FrameSender;
  readonly log: {
    readonly id: number;
    leader(): number;
    readonly leaderTerm: number;
    readonly isLeader: boolean;
    announceBusy(): void;
  };
  /** Only used after the constructor. */
  readonly groupCommit: () => GroupCommit;
  /** Resolves when this node has applied everything that was appended before. */
  readonly settle: () => Promise<unknown>;
  readonly clock: Clock;
}

/** What nodes do whose clients write the same keys: they take turns, or give their work to the leader. */
export class Contention {
  readonly turns: Turns;
  readonly turnTaker: TurnTaker;
  readonly jobs: JobLink;
  readonly #log: ContentionParts['log'];

  constructor({ sender, log, groupCommit, settle, clock }: ContentionParts) {
    this.#log = log;
    this.turns = new Turns(settle, clock);
    this.turnTaker = new TurnTaker({
      sender,
      turns: this.turns,
      leader: () => log.leader(),
      self: () => log.id,
      clock,
    });
    this.jobs = new JobLink({ sender, log, append: (command, term) => groupCommit().append(command, term) });
  }

  /** Call it before and during work that blocks this node for long. The node then keeps its leadership and its turn. */
  readonly announceBusy = (): void => {
    this.#log.announceBusy();
    this.turnTaker.renew();
  };

  /** Call it when the connection to a node ends. */
  linkDown(id: number): void {
    this.turns.leave(id);
    if (id === this.#log.leader()) this.#broken();
  }

  /** Call it at each change of the leader. */
  led(): void {
    if (!this.#log.isLeader) this.turns.clear();
    this.#broken();
  }

  #broken(): void {
    this.turnTaker.giveUp();
    this.jobs.onBreak();
  }
}
