import type { Clock, Logger } from '@dcache/base';

const warningShare = 0.8;
/** A shortage ends when usage falls below this fraction of the limit. */
const recoveryShare = 0.7;
/** Minimum time before a warning repeats after a shortage has ended. During a shortage, `reminderMs` applies. */
const pauseMs = 600_000;
const reminderMs = 6 * 3_600_000;

export interface FillWarningOptions {
  /** The name of the limit, and how to raise it. */
  readonly limit: string;
  readonly remedy: string;
  readonly largestPrefixes: () => string;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Pick<Logger, 'warn'>;
}

export const formatMib = (bytes: number): string => `${Number((bytes / 1_048_576).toFixed(1))} MiB`;

/** Warns when the data approaches a limit, and at the first rejected write. */
export class FillWarning {
  readonly #options: FillWarningOptions;
  readonly #nextMs = { near: Number.NEGATIVE_INFINITY, refused: Number.NEGATIVE_INFINITY };
  #refusals: number;

  /** `refusals` is the number of writes rejected so far. Only later rejections trigger a warning. */
  constructor(options: FillWarningOptions, refusals: number) {
    this.#options = options;
    this.#refusals = refusals;
  }

  check(usedBytes: number, maxBytes: number, refusals: number): void {
    const { limit, remedy, largestPrefixes, clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    const next = this.#nextMs;
    const kind = refusals > this.#refusals ? 'refused' : 'near';
    this.#refusals = refusals;
    if (usedBytes < recoveryShare * maxBytes) {
      next.near = Math.min(next.near, nowMs + pauseMs);
      next.refused = Math.min(next.refused, nowMs + pauseMs);
    }
    if (nowMs < next[kind] || (kind === 'near' && usedBytes < warningShare * maxBytes)) return;
    next.near = next[kind] = nowMs + reminderMs;
    const prefixes = largestPrefixes();
    const headline = kind === 'near' ? 'writes will soon be refused' : 'writes are refused';
    const sentences = [
      `${headline}: the keys use ${formatMib(usedBytes)}, and ${limit} is ${formatMib(maxBytes)}`,
      prefixes && `Largest key groups: ${prefixes}`,
      `Delete keys or let them expire (BullMQ: removeOnComplete, removeOnFail and queue.clean), or ${remedy}`,
    ];
    logger.warn({ usedBytes, maxBytes }, sentences.filter(Boolean).join('. '));
  }
}
