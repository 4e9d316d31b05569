import { type Clock, pause } from '#base';
import type { RaftStatus } from '#raft';
import type { NodeHealth } from '../cluster/health/node-health.ts';

/** The time in which the survivor of two voters gets the backup's vote. */
const witnessVoteSeconds = 6;
/** A failed probe is repeated this long after its start, which is just before the next poll. */
const reprobeMs = 950;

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

  constructor(options: LocalOutageOptions) {
    this.#options = options;
  }

  /** Call this once a second while the node cannot serve, because it uses the responses to earlier calls. */
  poll(seconds = 0): boolean {
    const { status, health, survey, hasWitness } = this.#options;
    const ownStatus = status();
    if (!ownStatus) return false;
    if (ownStatus.leader !== undefined) return health.checkStuckAlone();
    const { voters } = ownStatus.confState;
    const otherVoters = voters.filter((id) => id !== ownStatus.id);
    const responses = survey(otherVoters);
    if (otherVoters.some((id) => responses.get(id)?.hasLeader)) return true;
    // The hosts of stopped or frozen processes still respond. Only voters behind a partition can have elected a leader.
    const silentVoters = otherVoters.filter((id) => !responses.has(id));
    for (const id of this.#unreachable) if (!silentVoters.includes(id)) this.#unreachable.delete(id);
    for (const id of silentVoters) void this.#probe(id);
    // If this node has not won the backup's vote by now, the other voter has.
    const hasLostVote = hasWitness && voters.length === 2 && seconds > witnessVoteSeconds;
    return this.#unreachable.size > (hasLostVote ? 0 : voters.length / 2);
  }

  async #probe(id: number): Promise<void> {
    const { probeHost, clock } = this.#options;
    const reprobeAtMs = clock.monotonicMs() + reprobeMs;
    if (!(await probeHost(id))) {
      this.#unreachable.add(id);
      // The result describes the network when the probe started. It may have returned since.
      await pause(clock, Math.max(0, reprobeAtMs - clock.monotonicMs()));
      if (!(await probeHost(id))) return;
    }
    this.#unreachable.delete(id);
  }
}
