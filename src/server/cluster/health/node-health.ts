import type { RaftStatus } from '#raft';
import type { HealthReport } from './health-report.ts';
import { LagWatch } from './lag-watch.ts';

type Progress = Pick<
  RaftStatus,
  'id' | 'leader' | 'term' | 'commitIndex' | 'appliedIndex' | 'appliedTerm' | 'isDiskFull' | 'writingForMs'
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
  /** The number of consecutive observations in which the leader had not heard from this node. */
  #unheardCount = 0;
  /** While the disk is not responding, the leader's applied index at the last observation. Otherwise 0. */
  #indexDuringHang = 0;
  readonly #hungAfterMs: number;

  /** A fault is reported once it has persisted for `threshold` observations, which are `intervalMs` apart. */
  constructor(status: () => Progress, threshold: number, intervalMs: number) {
    this.#hungAfterMs = threshold * intervalMs;
    this.#status = status;
    this.#threshold = threshold;
    this.#appliedLag = new LagWatch(threshold);
    this.#termLag = new LagWatch(threshold);
  }

  /**
   * Whether the node has fallen behind because its disk is not responding. It applies entries ahead of its disk, so the
   * lag alone would show the fault only later.
   */
  get hasHungDisk(): boolean {
    if (this.#indexDuringHang === 0) return false;
    const { appliedIndex, writingForMs } = this.#status();
    return appliedIndex < this.#indexDuringHang && writingForMs >= this.#hungAfterMs;
  }

  get #isUnheard(): boolean {
    return this.#unheardCount > this.#threshold;
  }

  /** Whether the node is stuck although its leader works. A leader that cannot commit in its term stops all nodes. */
  checkStuckAlone(): boolean {
    return this.checkStuck() !== undefined && (this.hasHungDisk || this.#isUnheard || this.#appliedLag.isLagging);
  }

  /** Returns why the node is stuck, after clearing any lag that has ended. Cheap enough to call for each request. */
  checkStuck(): string | undefined {
    if (this.hasHungDisk) return 'its disk is not responding';
    const isUnheard = this.#isUnheard;
    if (!isUnheard && !this.#appliedLag.isLagging && !this.#termLag.isLagging) return undefined;
    const { leader, appliedIndex, appliedTerm, isDiskFull } = this.#status();
    if (leader === undefined) return undefined;
    if (isUnheard) return 'the leader is not receiving its messages';
    this.#appliedLag.clearIfCaughtUp(appliedIndex);
    this.#termLag.clearIfCaughtUp(appliedTerm);
    if (this.#appliedLag.isLagging) return isDiskFull ? 'its disk is full' : 'it is too far behind the leader';
    // Reads are blocked until the new leader's first entry has been applied. (Raft §8)
    return this.#termLag.isLagging ? 'it has not applied an entry from the new leader yet' : undefined;
  }

  /** Samples the node's progress. Call this at a fixed interval with the leader's latest report. */
  observe(report: Pick<HealthReport, 'heard' | 'appliedIndex'> | undefined): void {
    const { id, leader, term, commitIndex, appliedIndex, appliedTerm, isDiskFull, writingForMs } = this.#status();
    this.#unheardCount = report && !report.heard.includes(id) ? this.#unheardCount + 1 : 0;
    const leaderIndex = report?.appliedIndex ?? commitIndex;
    // A target of 0 is always met. The leader cannot lag behind itself, and a term without a leader has no entries.
    const targetIndex = leader === id ? 0 : leaderIndex;
    this.#appliedLag.observe(appliedIndex, targetIndex);
    this.#indexDuringHang = writingForMs >= this.#hungAfterMs && !isDiskFull ? targetIndex : 0;
    this.#termLag.observe(appliedTerm, leader === undefined ? 0 : term);
  }
}
