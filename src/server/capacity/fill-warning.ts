import type { Clock, Logger } from '#base';

/** A shortage begins when usage reaches this fraction of the limit. */
const warningShare = 0.8;
/** A shortage ends when usage falls below this fraction of the limit. */
const recoveryShare = 0.7;
/** Once a shortage has ended, a warning may repeat after at most this time. */
const cooldownMs = 600_000;
/** The interval between repeated warnings during a shortage. */
const reminderMs = 6 * 3_600_000;

export interface FillWarningOptions {
  /** The name of the limit, as it appears in the warning. */
  readonly limit: string;
  /** Advice on how to raise the limit. */
  readonly remedy: string;
  /** Describes the key prefixes that use the most memory. */
  readonly largestPrefixes: () => string;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Pick<Logger, 'warn'>;
}

export const formatMib = (bytes: number): string => `${Number((bytes / 1_048_576).toFixed(1))} MiB`;

/** Warns when the data approaches a limit, and at the first rejected write. */
export class FillWarning {
  readonly #options: FillWarningOptions;
  /** The earliest time of each kind of warning: that the limit is near, and that writes are being rejected. */
  readonly #nextWarningAtMs = { near: Number.NEGATIVE_INFINITY, refused: Number.NEGATIVE_INFINITY };
  #lastRefusalCount: number;

  /** `refusals` is the number of writes rejected so far. Only later rejections trigger a warning. */
  constructor(options: FillWarningOptions, refusals: number) {
    this.#options = options;
    this.#lastRefusalCount = refusals;
  }

  /** Logs a warning if one is due. `refusals` is the total number of rejected writes. */
  check(usedBytes: number, maxBytes: number, refusals: number): void {
    const { limit, remedy, largestPrefixes, clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    const nextWarningAtMs = this.#nextWarningAtMs;
    const kind = refusals > this.#lastRefusalCount ? 'refused' : 'near';
    this.#lastRefusalCount = refusals;
    if (usedBytes < recoveryShare * maxBytes) {
      nextWarningAtMs.near = Math.min(nextWarningAtMs.near, nowMs + cooldownMs);
      nextWarningAtMs.refused = Math.min(nextWarningAtMs.refused, nowMs + cooldownMs);
    }
    if (nowMs < nextWarningAtMs[kind]) return;
    if (kind === 'near' && usedBytes < warningShare * maxBytes) return;
    nextWarningAtMs[kind] = nowMs + reminderMs;
    // A warning about rejected writes also postpones the milder warning.
    nextWarningAtMs.near = nowMs + reminderMs;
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
