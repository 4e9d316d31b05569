import type { Logger } from '@dcache/base';
import { RespError } from '@dcache/protocol/commands';
import type { Metrics } from '../node/metrics.js';

/** Clients can send any name, so only this many are remembered and logged. */
const maxNames = 128;

/** The error for a command that does not exist here. `UnknownCommands` has counted it already. */
export class UnknownCommandError extends RespError {}

/** Counts the commands that do not exist here, and logs each name once, because many libraries hide these errors. */
export class UnknownCommands {
  readonly #metrics: Pick<Metrics, 'failed'>;
  readonly #logger: Pick<Logger, 'warn'>;
  readonly #names = new Set<string>();

  constructor(metrics: Pick<Metrics, 'failed'>, logger: Pick<Logger, 'warn'>) {
    this.#metrics = metrics;
    this.#logger = logger;
  }

  add(given: string): void {
    const name = given.slice(0, 32).toUpperCase();
    // A replica of Redis always tries PSYNC first, and uses SYNC after the error.
    if (name === 'PSYNC') return;
    this.#metrics.failed('resp', 'unknown-command');
    if (this.#names.has(name) || this.#names.size === maxNames) return;
    this.#names.add(name);
    this.#logger.warn({ command: name }, 'a client sent an unknown command');
  }
}
