import { type Clock, type Logger, settingName } from '#base';
import type { ConfState } from '#raft';
import type { Identity } from '#state';
import type { GossipMember } from '../membership/membership-view.ts';

/** The input for deciding whether the running members can form a majority. */
export interface QuorumView {
  readonly confState: Pick<ConfState, 'voters' | 'votersOutgoing'>;
  readonly identityOf: (id: number) => Identity | undefined;
  readonly gossip: readonly Pick<GossipMember, 'name' | 'status' | 'raftId'>[];
  /** Whether the node has sent a leave notice. */
  readonly hasStopped: (id: number) => boolean;
}

/** The names of the voters that restarted without their data or stopped permanently, and the total voter count. */
export interface LostVoters {
  readonly lost: readonly string[];
  readonly voters: number;
}

const noneLost: LostVoters = { lost: [], voters: 0 };

/**
 * Returns the voters that restarted without their data or stopped permanently, if the rest are not a majority. A node
 * that has forgotten its vote cannot return under its old ID (Raft thesis §3.8). Voters that have merely failed do not
 * count, because they may return.
 */
export function lostVoters({ confState, identityOf, gossip, hasStopped }: QuorumView): LostVoters {
  const nameOfLost = (id: number): string | undefined => {
    const name = identityOf(id)?.name;
    if (hasStopped(id)) return name;
    const isRestarted = gossip.some(
      (member) => member.name === name && member.status === 'alive' && member.raftId !== id,
    );
    return isRestarted && !gossip.some((member) => member.raftId === id) ? name : undefined;
  };
  // During a configuration change both majorities are needed.
  for (const voters of [confState.voters, confState.votersOutgoing]) {
    const lost = voters.map(nameOfLost).filter((name) => name !== undefined);
    if (lost.length > 0 && (voters.length - lost.length) * 2 <= voters.length)
      return { lost: lost.sort(), voters: voters.length };
  }
  return noneLost;
}

/** Returns the advice that every node gives after the loss of a majority. `survivors` names the nodes with data. */
export function lostQuorumAdvice(survivors: string): string {
  return (
    `Do not stop ${survivors}, which may hold the only copy of the data. If the lost voters' data still exists, start ` +
    `them with their original ${settingName('data-dir')}. Otherwise, follow docs/runbooks/lost-quorum.md`
  );
}

export interface QuorumWatchOptions {
  /** Returns the current result of `lostVoters`. */
  readonly poll: () => LostVoters;
  readonly hasLeader: () => boolean;
  readonly cluster: () => string | undefined;
  /**
   * Tries to elect a leader without the lost voters. Called on each check. Returns what is preventing the election, or
   * undefined if it has started.
   */
  readonly recover: () => string | undefined;
  /** Announces to the gossip pool whether this node holds data from a cluster that cannot elect a leader. */
  readonly announce: (isLost: boolean) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Polling interval. */
const intervalMs = 1_000;
/**
 * How long the majority must appear lost before this is logged, in milliseconds. This node's configuration may be out
 * of date, in which case a leader can still appear.
 */
export const settleMs = 3_000;
/** The interval at which the error is logged again, in milliseconds. */
export const logAgainMs = 300_000;

/** Detects on a surviving node that the cluster has permanently lost its majority, and attempts a recovery. */
export class QuorumWatch {
  readonly #options: QuorumWatchOptions;
  #stopTimer: (() => void) | undefined;
  #lostSinceMs: number | undefined;
  #lastLogAtMs: number | undefined;
  #fault: string | undefined;

  constructor(options: QuorumWatchOptions) {
    this.#options = options;
  }

  /** Why no leader can be elected. Undefined unless the majority has appeared lost for at least `settleMs`. */
  get fault(): string | undefined {
    return this.#fault;
  }

  start(): void {
    this.#stopTimer = this.#options.clock.every(intervalMs, () => this.#poll());
  }

  stop(): void {
    this.#stopTimer?.();
  }

  #poll(): void {
    const { poll, hasLeader, recover, cluster, announce, clock, logger } = this.#options;
    const { lost, voters } = hasLeader() ? noneLost : poll();
    if (lost.length === 0) {
      if (this.#fault !== undefined) announce(/* isLost */ false);
      this.#lostSinceMs = undefined;
      this.#lastLogAtMs = undefined;
      this.#fault = undefined;
      return;
    }
    const recoveryObstacle = recover();
    if (recoveryObstacle === undefined) return;
    const nowMs = clock.monotonicMs();
    this.#lostSinceMs ??= nowMs;
    if (nowMs - this.#lostSinceMs < settleMs) return;
    if (this.#fault === undefined) announce(/* isLost */ true);
    const verb = lost.length === 1 ? 'was' : 'were';
    const pronoun = lost.length === 1 ? 'its' : 'their';
    this.#fault =
      `cluster ${cluster()} cannot elect a leader: ${lost.join(', ')}, ${lost.length} of its ${voters} voters, ` +
      `${verb} restarted without ${pronoun} data, or stopped permanently. ${lostQuorumAdvice('this node')}. ` +
      `The remaining voters cannot continue by themselves: ${recoveryObstacle}`;
    if (this.#lastLogAtMs !== undefined && nowMs - this.#lastLogAtMs < logAgainMs) return;
    this.#lastLogAtMs = nowMs;
    logger.error({ cluster: cluster(), lost }, this.#fault);
  }
}
