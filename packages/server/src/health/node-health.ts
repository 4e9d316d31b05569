import type { RaftStatus } from '@dcache/raft';
import type { HealthReport } from './health-report.js';
import { LagWatch } from './lag-watch.js';

type Progress = Pick<
  RaftStatus,
  'id' | 'leader' | 'term' | 'commitIndex' | 'appliedIndex' | 'appliedTerm' | 'isDiskFull'
>;

/**
 * Detects whether this node is stuck, meaning that it has a leader but cannot serve reads. It compares the node with
 * the leader, so a fault that only stops the cluster's writes does not count (docs/design/membership.md#readiness).
 */
export class NodeHealth {
  readonly #status: () => Progress;
  readonly #patience: number;
  readonly #applied: LagWatch;
  readonly #term: LagWatch;
  /** The number of consecutive observations in which the leader did not hear this node. */
  #unheard = 0;

  /** A fault counts after `patience` observations. */
  constructor(status: () => Progress, patience: number) {
    this.#status = status;
    this.#patience = patience;
    this.#applied = new LagWatch(patience);
    this.#term = new LagWatch(patience);
  }

  /** Undefined unless the node is stuck. On a healthy node, this is cheap enough for each request. */
  get whyStuck(): string | undefined {
    const isUnheard = this.#unheard > this.#patience;
    if (!isUnheard && !this.#applied.isLagging && !this.#term.isLagging) return undefined;
    const { leader, appliedIndex, appliedTerm, isDiskFull } = this.#status();
    if (leader === undefined) return undefined;
    if (isUnheard) return 'the leader is not receiving its messages';
    this.#applied.advance(appliedIndex);
    this.#term.advance(appliedTerm);
    if (this.#applied.isLagging) return isDiskFull ? 'its disk is full' : 'it is too far behind the leader';
    // Reads wait for the first entry of a leader. (Raft §8)
    return this.#term.isLagging ? 'it has not applied an entry from the new leader yet' : undefined;
  }

  /** Call it at a fixed interval, with the last report of the leader. */
  observe(report: Pick<HealthReport, 'heard' | 'appliedIndex'> | undefined): void {
    const { id, leader, term, commitIndex, appliedIndex, appliedTerm } = this.#status();
    this.#unheard = report && !report.heard.includes(id) ? this.#unheard + 1 : 0;
    // A leader of version 0.10.0 does not report its index.
    this.#applied.observe(appliedIndex, leader === id ? 0 : (report?.appliedIndex ?? commitIndex));
    this.#term.observe(appliedTerm, leader === undefined ? 0 : term);
  }
}
