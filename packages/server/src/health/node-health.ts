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
  readonly #threshold: number;
  readonly #appliedLag: LagWatch;
  readonly #termLag: LagWatch;
  /** The number of consecutive observations in which the leader did not hear this node. */
  #unheard = 0;

  /** A fault counts after `threshold` observations. */
  constructor(status: () => Progress, threshold: number) {
    this.#status = status;
    this.#threshold = threshold;
    this.#appliedLag = new LagWatch(threshold);
    this.#termLag = new LagWatch(threshold);
  }

  /** Returns why the node is stuck, after clearing any lag that has ended. Cheap enough to call for each request. */
  checkStuck(): string | undefined {
    const isUnheard = this.#unheard > this.#threshold;
    if (!isUnheard && !this.#appliedLag.isLagging && !this.#termLag.isLagging) return undefined;
    const { leader, appliedIndex, appliedTerm, isDiskFull } = this.#status();
    if (leader === undefined) return undefined;
    if (isUnheard) return 'the leader is not receiving its messages';
    this.#appliedLag.advance(appliedIndex);
    this.#termLag.advance(appliedTerm);
    if (this.#appliedLag.isLagging) return isDiskFull ? 'its disk is full' : 'it is too far behind the leader';
    // Reads wait for the first entry of a leader. (Raft §8)
    return this.#termLag.isLagging ? 'it has not applied an entry from the new leader yet' : undefined;
  }

  /** Call this at a fixed interval, with the last report of the leader. */
  observe(report: Pick<HealthReport, 'heard' | 'appliedIndex'> | undefined): void {
    const { id, leader, term, commitIndex, appliedIndex, appliedTerm } = this.#status();
    this.#unheard = report && !report.heard.includes(id) ? this.#unheard + 1 : 0;
    // A leader of version 0.10.0 does not report its index.
    this.#appliedLag.observe(appliedIndex, leader === id ? 0 : (report?.appliedIndex ?? commitIndex));
    this.#termLag.observe(appliedTerm, leader === undefined ? 0 : term);
  }
}
