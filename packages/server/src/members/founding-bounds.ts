import { type Logger, settingName } from '@dcache/base';
import type { Bounds } from '@dcache/state';
import { containerWarning } from '../settings/container-memory.js';
import type { ResolvedOptions } from '../settings/options.js';

type Options = Pick<ResolvedOptions, 'id' | 'asked'> &
  Partial<Pick<ResolvedOptions, 'applyMaxBytes' | 'followsOptions'>>;

/**
 * Warns if this node was started with other limits than the cluster has. The limits are replicated state, because all
 * nodes must evict the same entries. So only those of the founder have an effect.
 */
export class FoundingBounds {
  readonly #options: Options;
  readonly #logger: Logger;
  #said = '';
  #checkedBytes = 0;

  constructor(options: Options, logger: Logger) {
    this.#options = options;
    this.#logger = logger;
  }

  /** Warns once for each limit that this node has no memory for. The limit may come from a larger machine, or from a backup. */
  checkContainer(maxBytes: number): void {
    const warning = maxBytes === this.#checkedBytes ? undefined : containerWarning(maxBytes);
    this.#checkedBytes = maxBytes;
    if (warning) this.#logger.warn({ id: this.#options.id }, warning);
  }

  /**
   * Called with the limits from the log or a snapshot. Logs a warning if this node was given others, once for the same
   * limits.
   */
  are({ maxBytes, eviction }: Bounds): void {
    const { id, asked, applyMaxBytes } = this.#options;
    this.checkContainer(maxBytes);
    if (this.#options.followsOptions) return;
    const others: [flag: string, founded: string | number, own: string | number | undefined][] = [
      [settingName('max-bytes'), maxBytes, applyMaxBytes ? undefined : asked.maxBytes],
      [settingName('eviction'), eviction, asked.eviction],
    ];
    const differing = others.filter(([, founded, own]) => own !== undefined && own !== founded);
    const of = (value: 1 | 2): string => differing.map((one) => `${one[0]} ${one[value]}`).join(' and ');
    const said = of(1);
    if (said === this.#said) return;
    this.#said = said;
    if (differing.length === 0) return;
    const [have, none] = differing.length > 1 ? ['have', 'these'] : ['has', 'it'];
    this.#logger.warn(
      { id, maxBytes, eviction },
      `the cluster has ${said}; ${of(2)} of this node ${have} no effect: only a new cluster uses ${none}, and CONFIG SET changes a running one`,
    );
  }
}
