import { setTimeout as delay } from 'node:timers/promises';
import { defaultLimits, type Limits, type RequestArguments, type ServerReply } from '#protocol';
import { ClientError } from '../../errors/errors.ts';
import { ConnectionLostError, type Info, type Wire } from '../../redis/wire.ts';
import type { Direction } from '../report/direction.ts';
import type { KeyName } from '../report/report.ts';
import { type ClockReading, readClock } from '../time/clocks.ts';

/** How long to keep trying to reconnect to an unavailable target. */
const reconnectTimeoutMs = 120_000;
const retryDelayMs = 200;

export interface TargetWrite {
  readonly database: number;
  readonly args: RequestArguments;
}

export interface TargetPage {
  readonly database: number;
  readonly page: readonly Uint8Array[];
}

/**
 * The destination of the keys: a `NodeTarget` or a `RedisTarget`. This base class tracks the target's clock and limits,
 * and runs requests one at a time. It retries them after a lost connection, so commands must be idempotent.
 */
export abstract class Target {
  readonly direction: Direction;
  readonly #notify: (text: string) => void;
  #clock: ClockReading = { offsetMs: Date.now() - performance.now(), errorMs: 0 };
  /** Serializes requests, so that only one pipeline runs at a time. */
  #queue: Promise<unknown> = Promise.resolve();
  limits: Limits = defaultLimits;
  /** Whether `RESTORE` accepts a stream. */
  canRestore = true;
  /** Whether `XSETID` and `XGROUP CREATE` accept a stream's counters. */
  canSetCounters = true;
  /** Cancels the wait for an unavailable target. */
  signal: AbortSignal | undefined;

  /** `notify` receives messages for the user. */
  protected constructor(direction: Direction, notify: (text: string) => void) {
    this.direction = direction;
    this.#notify = notify;
  }

  /** The latest measurement of the target's clock. */
  get clock(): ClockReading {
    return this.#clock;
  }

  /** The target's current time. The estimate is never ahead, so that no key is treated as expired too early. */
  get nowMs(): number {
    return Math.floor(performance.now() + this.#clock.offsetMs);
  }

  /** How many times the target has lost acknowledged data. */
  abstract readonly losses: number;
  /** Applies writes, and returns their replies. */
  abstract write(writes: readonly TargetWrite[]): Promise<ServerReply[]>;
  /** Sends a pipeline to one database. Error replies are returned rather than thrown. */
  abstract sendPipeline(database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]>;
  /** Sends a command without a key, and returns the reply of each shard. */
  abstract sendToShards(args: RequestArguments): Promise<ServerReply[]>;
  /** Deletes the target's existing data, for `--replace`. */
  abstract clear(): Promise<void>;
  abstract info(): Promise<Info>;
  /** Scans the target's keys in the databases being copied. */
  abstract pages(): AsyncGenerator<TargetPage>;
  /** Counts the keys in the databases being copied. If `kind` is `permanent`, counts only keys without a TTL. */
  abstract size(kind?: 'all' | 'permanent'): Promise<number>;
  /** Brings `losses` and the clock up to date. */
  abstract refresh(): Promise<void>;
  /** Ends the copy. Later commands are rejected. If `shouldRetry` is set, cleanup waits for an unavailable target. */
  abstract release(shouldRetry: boolean): Promise<void>;
  /** Closes the connections. The next attempt of `runWithRetries` opens new ones. */
  abstract [Symbol.dispose](): void;

  /** Whether this is the fence key, which the import creates temporarily to invalidate abandoned batches. */
  isFence(_name: KeyName): boolean {
    return false;
  }

  /** Whether a database contains no key other than the fence key, which a killed import leaves behind. */
  async hasOnlyFence(_database: number): Promise<boolean> {
    return false;
  }

  protected async updateClock(wire: Wire): Promise<void> {
    this.#clock = (await readClock(wire)) ?? this.#clock;
  }

  /**
   * Runs `attempt` after all earlier requests, and retries after a `ConnectionLostError`. Gives up after `maxAttempts`
   * if that is set, and otherwise when `signal` aborts or the reconnect timeout expires.
   */
  protected runWithRetries<Result>(attempt: () => Promise<Result>, maxAttempts?: number): Promise<Result> {
    const result = this.#queue.then(async () => {
      let firstFailedAtMs: number | undefined;
      for (let attemptCount = 1; ; attemptCount++) {
        try {
          return await attempt();
        } catch (error) {
          if (!(error instanceof ConnectionLostError)) throw error;
          this[Symbol.dispose]();
          if (firstFailedAtMs === undefined) this.#notify(`${error.message}; reconnecting to ${this.direction.target}`);
          firstFailedAtMs ??= performance.now();
          const shouldGiveUp = maxAttempts
            ? attemptCount >= maxAttempts
            : this.signal?.aborted || performance.now() - firstFailedAtMs > reconnectTimeoutMs;
          if (shouldGiveUp)
            throw new ClientError('unknown-outcome', `${error.message}; the ${this.direction.verb} is incomplete`, {
              cause: error,
            });
        }
        await delay(retryDelayMs);
      }
    });
    this.#queue = result.catch(() => {});
    return result;
  }
}
