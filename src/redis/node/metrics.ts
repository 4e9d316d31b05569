/** The statistics that all protocols of a node share. */

import type { Clock } from '#base';
import type { DcacheError, ErrorCode, SlowRequest, Usage } from '#protocol/commands';

export interface Metrics {
  /** The upper bounds of the histogram buckets in `Series.counts`, in seconds. */
  readonly boundsSeconds: readonly number[];
  readonly series: readonly Series[];
  readonly slow: SlowRequests;
  readonly frequencies: Frequencies;
  readonly usage: { open(token: string, protocol: string, address: string): Usage };
  /** Whether individual requests are logged or traced. */
  readonly tracesRequests: boolean;
  hits: number;
  misses: number;
  /** Counts subscribers disconnected because the node missed messages (`gap`) or they read too slowly (`slow`). */
  readonly disconnectedSubscribers: Record<'gap' | 'slow', number>;
  /** Returns the series for a protocol and command name, creating it on first use. */
  seriesFor(protocol: string, verb: string): Series;
  /** Allocates a request ID for the debug log. Returns undefined if requests are not being logged. */
  nextId(): number | undefined;
  /**
   * Records a finished request. Times come from `performance.now()`, and `endMs` defaults to now. The slow log measures
   * from `turnMs`, the time at which the request's turn came, if that is later than `startMs`.
   */
  recordRequest(
    series: Series,
    startMs: number,
    about: {
      id?: number | undefined;
      key?: Uint8Array | undefined;
      error?: DcacheError | undefined;
      turnMs?: number;
      usage?: Usage | undefined;
      args?: readonly Uint8Array[];
    },
    endMs?: number,
  ): void;
  /** Records `count` successful requests that ran as a group. `key` represents the group in the slow log. */
  recordBatch(series: Series, startMs: number, count: number, key: Uint8Array, usage?: Usage): void;
  /** Counts a failed request by its error code. */
  failed(protocol: string, code: ErrorCode | 'unknown-command', usage?: Usage): void;
  /** Logs an administrative action with its caller. */
  logAction(action: string, usage: Usage): void;
  /** Records the message of an error that was sent to a client. */
  noteError(protocol: string, message: string): void;
  /** Counts a cache hit or miss. */
  observeRead(isHit: boolean): void;
}

/** A latency histogram for one combination of protocol and verb. */
export interface Series {
  readonly protocol: string;
  readonly verb: string;
  /** The request count for each bucket, followed by the count of requests above the highest bound. */
  readonly counts: Float64Array;
  readonly count: number;
  readonly sumSeconds: number;
}

export interface SlowRequests {
  /** Requests that take at least this long are logged. 0 disables the log. */
  thresholdMs: number;
  readonly maxLength: number;
  /** The slowest requests of the last ten minutes, slowest first. */
  slowest(): readonly SlowRequest[];
  clear(): void;
}

/** Estimates how often each key is used. */
export interface Frequencies {
  readonly isOn: boolean;
  start(clock: Clock): void;
  stop(): void;
  add(key: Uint8Array): void;
  countOf(key: Uint8Array): number;
}
