import { currentHost, type Host, type Logger, limitsFor, settingName } from '#base';
import type { Bounds } from '#state';
import type { ResolvedOptions } from '../config/settings/options.ts';

type Options = Pick<ResolvedOptions, 'id' | 'asked'> &
  Partial<Pick<ResolvedOptions, 'applyMaxBytes' | 'followsOptions'>>;

/**
 * Warns if the cluster's limits do not match this node's host or flags. The cluster's limits still apply, because all
 * nodes must evict the same entries.
 */
export class LimitWarnings {
  readonly #options: Options;
  readonly #logger: Logger;
  /** The stored limits that differed from the flags at the last `checkFlags`, formatted for the warning. */
  #loggedLimits = '';
  /** The memory limit that `checkHost` last checked. */
  #checkedBytes = 0;

  constructor(options: Options, logger: Logger) {
    this.#options = options;
    this.#logger = logger;
  }

  /**
   * Warns, once per limit, if this host has too little memory for the limit. The limit may have come from a larger
   * machine or from a backup.
   */
  checkHost(maxBytes: number, host: Host = currentHost()): void {
    if (maxBytes === this.#checkedBytes) return;
    this.#checkedBytes = maxBytes;
    const { maxDataBytes, defaultDataBytes } = limitsFor(host);
    if (maxBytes <= maxDataBytes) return;
    const inMib = (bytes: number): number => Math.round(bytes / 1_048_576);
    this.#logger.warn(
      { id: this.#options.id },
      `the memory limit is ${inMib(maxBytes)} MiB (${settingName('max-bytes')}), but the machine or container ` +
        `has only ${inMib(host.memoryBytes)} MiB of memory, so the system may kill this process; add memory, or ` +
        `run CONFIG SET maxmemory ${inMib(defaultDataBytes)}mb, which evicts keys or rejects writes above that ` +
        'limit',
    );
  }

  /**
   * Warns if the limits from the log or a snapshot differ from this node's flags, once per set of limits. Only flags
   * that were set explicitly (`asked`) are compared. Nothing is compared with `followsOptions`, and the memory limit is
   * not compared with `applyMaxBytes`.
   */
  checkFlags({ maxBytes, eviction }: Bounds): void {
    const { id, asked, applyMaxBytes } = this.#options;
    if (this.#options.followsOptions) return;
    const limits = [
      { flag: settingName('max-bytes'), stored: maxBytes, own: applyMaxBytes ? undefined : asked.maxBytes },
      { flag: settingName('eviction'), stored: eviction, own: asked.eviction },
    ];
    const mismatches = limits.filter(
      ({ stored, own }) => own !== undefined && withoutAlias(own) !== withoutAlias(stored),
    );
    const ownLimits = mismatches.map(({ flag, own }) => `${flag} ${own}`).join(' and ');
    const storedLimits = mismatches.map(({ flag, stored }) => `${flag} ${stored}`).join(' and ');
    if (storedLimits === this.#loggedLimits) return;
    this.#loggedLimits = storedLimits;
    if (mismatches.length === 0) return;
    const verb = mismatches.length > 1 ? 'have' : 'has';
    const subject = mismatches.length > 1 ? 'these settings apply' : 'this setting applies';
    this.#logger.warn(
      { id, maxBytes, eviction },
      `the cluster has ${storedLimits}; ${ownLimits} on this node ${verb} no effect, because ${subject} only to a new cluster; use CONFIG SET to change a running cluster`,
    );
  }
}

/** Normalizes a setting for comparison. The eviction policy `sieve` is an alias of `s3fifo`. */
function withoutAlias(value: string | number): string | number {
  return value === 'sieve' ? 's3fifo' : value;
}
