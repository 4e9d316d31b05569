/** The ways in which a cluster continues although acknowledged writes may be lost. Append only: see `HealthReport`. */
export const lossCauses = ['reset', 'keep-keys', 'restore-backup', 'takeover'] as const;
export type LossCause = (typeof lossCauses)[number];

/** The latest recovery that may have lost writes. */
export interface WriteLoss {
  readonly cause: LossCause;
  /** Unix time in whole milliseconds. */
  readonly atMs: number;
  /** The number of such recoveries, including this one. */
  readonly count: number;
}

/** How long the status warns after a loss, in milliseconds. */
const warningMs = 3_600_000;

const descriptions: Readonly<Record<LossCause, string>> = {
  reset: 'restarted empty, because a majority of its voters had lost their data; all earlier keys are gone',
  'keep-keys':
    "continued with a survivor's keys, because a majority of its voters had lost their data; acknowledged writes may be missing",
  'restore-backup': 'resumed from its backup; acknowledged writes may be missing',
  takeover: 'continued without a majority after CLUSTER FAILOVER TAKEOVER; acknowledged writes may be missing',
};

/**
 * Remembers the recoveries that may have lost acknowledged writes. Often only one node witnesses a recovery, so the
 * members pass the latest one on in their health reports. It is not stored, and is forgotten when all nodes stop.
 */
export class WriteLosses {
  #last: WriteLoss | undefined;

  get last(): WriteLoss | undefined {
    return this.#last;
  }

  /** Counts a recovery that this node has witnessed. It follows all known recoveries, even if clocks disagree. */
  record(cause: LossCause, nowMs: number): void {
    this.recordFromLog(cause, Math.max(Math.floor(nowMs), (this.#last?.atMs ?? 0) + 1));
  }

  /** Counts a recovery that every member finds in the log, unless a report has already included it. */
  recordFromLog(cause: LossCause, atMs: number): void {
    const { count = 0, atMs: lastAtMs = -1 } = this.#last ?? {};
    if (atMs > lastAtMs) this.#last = { cause, atMs, count: count + 1 };
  }

  /** Adopts what another member knows. */
  merge(reported: WriteLoss): void {
    const own = this.#last ?? reported;
    this.#last = { ...(reported.atMs > own.atMs ? reported : own), count: Math.max(own.count, reported.count) };
  }

  /** Returns a warning if the latest loss was recent. All members return the same text. */
  warningAt(nowMs: number): string | undefined {
    if (!this.#last || nowMs - this.#last.atMs >= warningMs) return undefined;
    return `at ${new Date(this.#last.atMs).toISOString()}, the cluster ${descriptions[this.#last.cause]}`;
  }
}
