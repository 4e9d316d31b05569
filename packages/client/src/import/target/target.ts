import { setTimeout as delay } from 'node:timers/promises';
import { defaultLimits, type Limits, type RequestArguments, type ServerReply } from '@dcache/protocol';
import { ClientError } from '../../errors/errors.js';
import { ConnectionLostError, type Info, type Wire } from '../../redis/wire.js';
import type { Direction } from '../report/direction.js';
import type { KeyName } from '../report/report.js';
import { type ClockReading, readClock } from '../time/clocks.js';

/** An import waits this long for a cluster that has stopped serving. */
const reconnectTimeoutMs = 120_000;
const retryMs = 200;

export interface TargetWrite {
  readonly database: number;
  readonly args: RequestArguments;
}

export interface TargetPage {
  readonly database: number;
  readonly page: readonly Uint8Array[];
}

/** The destination of the keys: a `NodeTarget` or a `RedisTarget`. Commands are retried, so they must be idempotent. */
export abstract class Target {
  readonly direction: Direction;
  readonly #notify: (text: string) => void;
  #clock: ClockReading = { offsetMs: Date.now() - performance.now(), errorMs: 0 };
  /** Pipelines run one after the other. */
  #queue: Promise<unknown> = Promise.resolve();
  limits: Limits = defaultLimits;
  /** Whether `RESTORE` accepts a stream. */
  canRestore = true;
  /** Whether `XSETID` and `XGROUP CREATE` accept a stream's counters. */
  canSetCounters = true;
  /** Cancels the wait for an unavailable cluster. */
  signal: AbortSignal | undefined;

  /** `notify` receives messages for the user. */
  protected constructor(direction: Direction, notify: (text: string) => void) {
    this.direction = direction;
    this.#notify = notify;
  }

  /** The clock of the cluster. */
  get clock(): ClockReading {
    return this.#clock;
  }

  /** The time of the cluster. It is never ahead, so that no key counts as expired too early. */
  get nowMs(): number {
    return Math.floor(performance.now() + this.#clock.offsetMs);
  }

  /** How many times the cluster has lost acknowledged data. */
  abstract readonly losses: number;
  /** Applies writes, and returns their replies. */
  abstract write(writes: readonly TargetWrite[]): Promise<ServerReply[]>;
  /** Sends a pipeline to one database. Errors are among the replies. */
  abstract read(database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]>;
  /** Sends a command without a key, and returns the reply of each shard. */
  abstract sendToShards(args: RequestArguments): Promise<ServerReply[]>;
  /** Deletes what `--replace` replaces. */
  abstract clear(): Promise<void>;
  abstract info(): Promise<Info>;
  /** The keys of the databases that belong to the copy. */
  abstract pages(): AsyncGenerator<TargetPage>;
  /** The number of these keys, or of those without a TTL. */
  abstract size(kind?: 'all' | 'permanent'): Promise<number>;
  /** Brings `losses` and the clock up to date. */
  abstract check(): Promise<void>;
  /** Ends the copy. Later commands are rejected. */
  abstract release(shouldRetry: boolean): Promise<void>;
  /** Closes the connections. The next attempt of `repeat` opens new ones. */
  abstract [Symbol.dispose](): void;

  /** Whether this is the key of the import's fence. */
  isFence(_name: KeyName): boolean {
    return false;
  }

  protected async readClock(wire: Wire): Promise<void> {
    this.#clock = (await readClock(wire)) ?? this.#clock;
  }

  /** Runs `attempt` until it ends without a `ConnectionLostError`. */
  protected repeat<Result>(attempt: () => Promise<Result>, maxAttempts?: number): Promise<Result> {
    const result = this.#queue.then(async () => {
      for (let count = 1, failedAtMs: number | undefined; ; count++, await delay(retryMs))
        try {
          return await attempt();
        } catch (error) {
          if (!(error instanceof ConnectionLostError)) throw error;
          this[Symbol.dispose]();
          if (failedAtMs === undefined) this.#notify(`${error.message}; reconnecting to ${this.direction.target}`);
          failedAtMs ??= performance.now();
          if (
            maxAttempts
              ? count >= maxAttempts
              : this.signal?.aborted || performance.now() - failedAtMs > reconnectTimeoutMs
          )
            throw new ClientError('unknown-outcome', `${error.message}; the ${this.direction.verb} is incomplete`, {
              cause: error,
            });
        }
    });
    this.#queue = result.catch(() => {});
    return result;
  }
}
