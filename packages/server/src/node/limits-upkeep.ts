import { CapacityWatch } from './capacity-watch.js';
import type { ClusterNode } from './cluster-node.js';
import type { NodeContext } from './node-context.js';

/** Pause after the log has refused the options, in milliseconds. */
const retryMs = 2_000;

/** Applies the options of a node when it has caught up, and from then on watches its memory and its volume. */
export class LimitsUpkeep {
  /** Whether the options are in effect, or the first attempt has failed. */
  hasTried = false;
  readonly #basis: NodeContext;
  readonly #member: ClusterNode;
  readonly #isCaughtUp: () => boolean;
  #isStarted = false;
  #capacity: CapacityWatch | undefined;
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(basis: NodeContext, member: ClusterNode, isCaughtUp: () => boolean) {
    this.#basis = basis;
    this.#member = member;
    this.#isCaughtUp = isCaughtUp;
  }

  /** Call it when the node has entered its cluster. A founder has applied its options by then. */
  start(isFounder: boolean): void {
    this.hasTried = isFounder;
    this.#isStarted = true;
    this.#member.group.addPeriodicTask(() => this.run());
    this.run();
  }

  run(): void {
    const { group, storedOptions } = this.#member;
    const { clock, logger } = this.#basis;
    if (!this.#isStarted || (!this.#capacity && !this.hasTried && !this.#isCaughtUp())) return;
    this.#capacity ??= new CapacityWatch(this.#basis, this.#member);
    // A raised limit must not be reported as full.
    if (this.hasTried) this.#capacity.check();
    // After the start, the leader acts for all nodes.
    if (storedOptions.hasApplied && !group.log.isLeader) return;
    if (clock.monotonicMs() < this.#nextMs || !storedOptions.isDue) return;
    this.#nextMs = Number.POSITIVE_INFINITY;
    const ended = (pauseMs: number): void => {
      this.hasTried = true;
      this.#nextMs = clock.monotonicMs() + pauseMs;
    };
    storedOptions.apply().then(
      () => ended(0),
      (error: unknown) => {
        logger[this.hasTried ? 'debug' : 'info'](
          { err: error },
          'the options are not applied yet; the node tries again',
        );
        ended(retryMs);
      },
    );
  }
}
