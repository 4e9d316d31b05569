import { type Clock, pause } from '#base';
import type { RaftStatus } from '#raft';
import type { NodeHealth } from '../cluster/health/node-health.ts';

/** The time in which the survivor of two voters gets the backup's vote. */
const witnessVoteSeconds = 6;
/** An unreachable host is probed again at these times after a poll. The last one is just before the next poll. */
const reprobesMs = [150, 250, 350, 450, 550, 650, 750, 850, 950];
/** After a partition, a node may need this long to hear from a leader that the others already know. */
const rejoinMs = 2_000;

export interface LocalOutageOptions {
  readonly status: () => Pick<RaftStatus, 'id' | 'leader' | 'confState'> | undefined;
  readonly health: Pick<NodeHealth, 'checkStuckAlone'>;
  /** Asks these members whether they have a leader, and returns their recent responses. */
  readonly survey: (ids: readonly number[]) => ReadonlyMap<number, { readonly hasLeader: boolean }>;
  /** Resolves with whether a member's host responds to a connection attempt, even with a refusal. Never rejects. */
  readonly probeHost: (id: number) => Promise<boolean>;
  /** Whether a backup lets one of two voters continue alone. */
  readonly hasWitness?: boolean;
  readonly clock: Clock;
}

/**
 * Finds out whether an outage affects only this node, so that its clients would be served elsewhere
 * (docs/design/membership.md#clients-of-a-failed-node).
 */
export class LocalOutage {
  readonly #options: LocalOutageOptions;
  /** The voters whose hosts did not respond to the last probe. */
  readonly #unreachable = new Set<number>();
  /** When each voter's host last responded. A probe that began earlier says nothing about the present. */
  readonly #respondedAtMs = new Map<number, number>();
  #rejoinsUntilMs = Number.NEGATIVE_INFINITY;
  /** With more unreachable voters than this, the others can have a leader. */
  #maxUnreachable = Number.POSITIVE_INFINITY;
  #retract: (() => void) | undefined;

  constructor(options: LocalOutageOptions) {
    this.#options = options;
  }

  /**
   * Call this once a second while the node cannot serve, because it uses the responses to earlier calls. It calls
   * `retract` if the network returns before the next call.
   */
  poll(seconds = 0, retract?: () => void): boolean {
    this.#retract = undefined;
    // The probes of an earlier outage say nothing about this one.
    if (seconds === 1) this.#unreachable.clear();
    const { status, health, survey, hasWitness, clock } = this.#options;
    const ownStatus = status();
    if (!ownStatus) return false;
    if (ownStatus.leader !== undefined) return health.checkStuckAlone();
    const { voters } = ownStatus.confState;
    const otherVoters = voters.filter((id) => id !== ownStatus.id);
    const responses = survey(otherVoters);
    const silentVoters = otherVoters.filter((id) => !responses.has(id));
    for (const id of this.#unreachable) if (!silentVoters.includes(id)) this.#noteReachable(id);
    if (otherVoters.some((id) => responses.get(id)?.hasLeader)) return clock.monotonicMs() >= this.#rejoinsUntilMs;
    // The hosts of stopped or frozen processes still respond. Only voters behind a partition can have elected a leader.
    for (const id of silentVoters) void this.#probeUntilNextPoll(id);
    // If this node has not won the backup's vote by now, the other voter has.
    const hasLostVote = hasWitness && voters.length === 2 && seconds > witnessVoteSeconds;
    this.#maxUnreachable = hasLostVote ? 0 : voters.length / 2;
    this.#retract = retract;
    return this.#isPartitioned;
  }

  get #isPartitioned(): boolean {
    return this.#unreachable.size > this.#maxUnreachable;
  }

  #noteReachable(id: number): void {
    const wasPartitioned = this.#isPartitioned;
    this.#unreachable.delete(id);
    if (!wasPartitioned || this.#isPartitioned) return;
    this.#rejoinsUntilMs = this.#options.clock.monotonicMs() + rejoinMs;
    this.#retract?.();
  }

  async #probeUntilNextPoll(id: number): Promise<void> {
    const { clock } = this.#options;
    const polledAtMs = clock.monotonicMs();
    void this.#probe(id);
    for (const afterMs of reprobesMs) {
      const leftMs = polledAtMs + afterMs - clock.monotonicMs();
      // After a pause of the process, one probe makes up for all that were missed.
      if (leftMs <= 0 && afterMs !== reprobesMs.at(-1)) continue;
      await pause(clock, Math.max(0, leftMs));
      if (this.#unreachable.has(id)) void this.#probe(id);
    }
  }

  async #probe(id: number): Promise<void> {
    const { probeHost, clock } = this.#options;
    const startMs = clock.monotonicMs();
    if (await probeHost(id)) {
      this.#respondedAtMs.set(id, clock.monotonicMs());
      this.#noteReachable(id);
    } else if (startMs >= (this.#respondedAtMs.get(id) ?? startMs)) this.#unreachable.add(id);
  }
}
