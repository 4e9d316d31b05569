import type { Logger } from '#base';
import { RespError, type Usage } from '#protocol/commands';
import type { Metrics } from '../node/metrics.ts';

/** Clients can send any name, so only this many are remembered and logged. */
const maxNames = 128;

/** The error for an unknown command. `UnknownCommands` has already counted it. */
export class UnknownCommandError extends RespError {}

/** Counts unknown commands and logs each name once, because many client libraries hide these errors. */
export class UnknownCommands {
  readonly #metrics: Pick<Metrics, 'failed'>;
  readonly #logger: Pick<Logger, 'warn'>;
  readonly #loggedNames = new Set<string>();

  constructor(metrics: Pick<Metrics, 'failed'>, logger: Pick<Logger, 'warn'>) {
    this.#metrics = metrics;
    this.#logger = logger;
  }

  add(rawName: string, usage?: Usage): void {
    const name = rawName.slice(0, 32).toUpperCase();
    // This error is expected: a Redis replica always tries PSYNC first, then falls back to SYNC.
    if (name === 'PSYNC') return;
    this.#metrics.failed('resp', 'unknown-command', usage);
    if (this.#loggedNames.has(name) || this.#loggedNames.size === maxNames) return;
    this.#loggedNames.add(name);
    this.#logger.warn({ command: name }, 'a client sent an unknown command');
  }
}
