import type { Clock } from '@dcache/base';
import type { GroupCommit } from '../log/group-commit.js';
import { KeyLocks } from '../log/key-locks.js';
import type { FrameSender } from './forwarder.js';
import { JobLink } from './job-link.js';
import { KeyLockClient } from './key-lock-client.js';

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

/** What nodes do whose clients write the same keys: they take locks, or give their work to the leader. */
export class Contention {
  readonly locks: KeyLocks;
  readonly lockClient: KeyLockClient;
  readonly jobs: JobLink;
  readonly #log: ContentionParts['log'];

  constructor({ sender, log, groupCommit, settle, clock }: ContentionParts) {
    this.#log = log;
    this.locks = new KeyLocks(settle, clock);
    this.lockClient = new KeyLockClient({
      sender,
      locks: this.locks,
      leader: () => log.leader(),
      self: () => log.id,
      clock,
    });
    this.jobs = new JobLink({ sender, log, append: (command, term) => groupCommit().append(command, term) });
  }

  /** Call it before and during work that blocks this node for long. The node then keeps its leadership and its lock. */
  readonly announceBusy = (): void => {
    this.#log.announceBusy();
    this.lockClient.renew();
  };

  /** Call it when the connection to a node ends. */
  linkDown(id: number): void {
    this.locks.leave(id);
    if (id === this.#log.leader()) this.#broken();
  }

  /** Call it at each change of the leader. */
  led(): void {
    if (!this.#log.isLeader) this.locks.clear();
    this.#broken();
  }

  #broken(): void {
    this.lockClient.giveUp();
    this.jobs.onBreak();
  }
}
