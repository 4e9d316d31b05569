import { statSync } from 'node:fs';
import { type Logger, settingName } from '#base';
import type { ResolvedOptions } from '../config/settings/options.ts';
import { formatMib } from './fill-warning.ts';

type Options = Pick<ResolvedOptions, 'backup' | 'dataDir'>;

/**
 * Warns before a backup on the node's own volume fills it. A backup grows with every write, even if the data does not.
 */
export class BackupWarning {
  readonly #options: Options;
  readonly #logger: Logger;
  /** The largest usable space since the last warning. */
  #peakBytes = 0;
  #wasScarce = false;

  constructor(options: Options, logger: Logger) {
    this.#options = options;
    this.#logger = logger;
  }

  /** Warns when disk space first becomes scarce, and again whenever the usable space has halved. */
  check(usableBytes: number, isScarce: boolean): void {
    this.#peakBytes = Math.max(this.#peakBytes, usableBytes);
    if (usableBytes >= this.#peakBytes / 2 && (!isScarce || this.#wasScarce)) return;
    this.#peakBytes = usableBytes;
    this.#wasScarce ||= isScarce;
    if (!sharesVolume(this.#options)) return;
    this.#logger.warn(
      {},
      `the backup ${this.#options.backup} is on the same volume as the data directory, with ` +
        `${formatMib(usableBytes)} left for the data. The backup keeps every write for the retention period, so it can ` +
        'fill the volume and cause writes to fail; move it to another volume or to s3://, or shorten ' +
        settingName('backup-retention'),
    );
  }
}

function sharesVolume({ backup = '', dataDir }: Options): boolean {
  try {
    return /^file:/i.test(backup) && statSync(new URL(backup)).dev === statSync(dataDir).dev;
  } catch {
    // An unreachable backup is reported by the uploader.
    return false;
  }
}
