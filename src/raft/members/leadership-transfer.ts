import type { Clock, Logger } from '#base';
import { type NodeId, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import { RaftError } from '../errors.ts';
import { notLeaderError, validateSuccessor } from '../write/refusals.ts';
import { bestSuccessor } from './membership.ts';

/** Why a leader hands over. Only a `shutdown` may choose a voter with a full disk, which at least serves reads. */
export type TransferReason = 'request' | 'shutdown' | 'membership' | 'backup unreachable' | 'full disk' | 'hung disk';

export interface LeadershipTransferOptions {
  readonly core: () => RawNode;
  /** The voters according to the applied entries. */
  readonly voters: () => readonly NodeId[];
  /** Stops this leader from using or granting leases for the rest of its term. */
  readonly renounceLeases: () => void;
  /** How long others still rely on leases that this leader has lent. */
  readonly lentRemainingMs: () => number;
  /** Schedules a turn of the core loop. */
  readonly schedule: () => void;
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Transfers the leadership to another voter, whatever the reason. (Thesis §3.10) */
export class LeadershipTransfer {
  /** The last term in which a successor was asked to campaign. */
  term = 0;
  readonly #options: LeadershipTransferOptions;
  /** Set until all lent leases have expired. The core does not know about this transfer yet. */
  #pending: { readonly to: NodeId; readonly term: number } | undefined;
  /** The caller of `request`. */
  #waiter:
    | { readonly deadlineMs: number; readonly resolve: () => void; readonly reject: (error: RaftError) => void }
    | undefined;
  #loggedTerm = 0;

  constructor(options: LeadershipTransferOptions) {
    this.#options = options;
  }

  /** The successor that is waiting for lent leases to expire. */
  get pendingSuccessor(): NodeId | undefined {
    return this.#pending?.term === this.#options.core().term ? this.#pending.to : undefined;
  }

  /**
   * Hands over to `to`, or to the best successor, and resolves when this node is no longer the leader. Only one request
   * can be in progress. See `RaftNode.transferLeadership`.
   */
  async request(reason: TransferReason, to: NodeId | undefined): Promise<void> {
    const { voters, lentRemainingMs, electionTimeoutMs, clock } = this.#options;
    const core = this.#options.core();
    if (core.role !== Role.leader) throw notLeaderError(core);
    if (this.#waiter) throw new RaftError('busy', 'a leadership transfer is already in progress');
    const status = core.status();
    const target = to ?? bestSuccessor(status);
    if (target === undefined) throw new RaftError('refused', 'there is no other voter to take over the leadership');
    if (target === core.id || !voters().includes(target))
      throw new RaftError('refused', `leadership can only be transferred to another voter, not to ${target}`);
    const diskError = reason === 'shutdown' ? undefined : validateSuccessor(status, target, to !== undefined);
    if (diskError !== undefined) throw diskError;
    this.begin(reason, target);
    const deadlineMs = clock.monotonicMs() + lentRemainingMs() + 2 * electionTimeoutMs;
    await new Promise<void>((resolve, reject) => {
      this.#waiter = { deadlineMs, resolve, reject };
    });
  }

  /**
   * Starts a transfer to `to`, or to the best successor that has disk space, if there is one. The successor is asked to
   * campaign only after all lent leases have expired.
   */
  begin(reason: TransferReason, to?: NodeId): void {
    const core = this.#options.core();
    const successor = to ?? bestSuccessor(core.status(), ({ hasRoom }) => hasRoom !== false);
    if (successor === undefined) return;
    if (this.#loggedTerm !== core.term) this.#options.logger.info({ to: successor, reason }, 'transferring leadership');
    this.#loggedTerm = core.term;
    // The successor's election ignores leases, and the message that triggers it can be delayed indefinitely.
    this.#options.renounceLeases();
    this.#pending = { to: successor, term: core.term };
    this.#resume();
  }

  /** Call it on every tick. */
  tick(): void {
    if (this.#waiter && this.#options.clock.monotonicMs() >= this.#waiter.deadlineMs)
      this.fail(new RaftError('busy', 'no other node took over the leadership in time'));
    this.#resume();
  }

  onLeadershipEnded(): void {
    this.#waiter?.resolve();
    this.#waiter = undefined;
  }

  fail(error: RaftError): void {
    this.#waiter?.reject(error);
    this.#waiter = undefined;
  }

  /** Asks the successor to campaign once all lent leases have expired. */
  #resume(): void {
    if (this.#pending === undefined || this.#options.lentRemainingMs() > 0) return;
    const core = this.#options.core();
    const { to, term } = this.#pending;
    this.#pending = undefined;
    if (core.role !== Role.leader || core.term !== term) return;
    this.term = term;
    core.transferLeader(to);
    this.#options.schedule();
  }
}
