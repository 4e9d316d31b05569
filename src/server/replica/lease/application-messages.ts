import type { MessagePort } from 'node:worker_threads';
import type { SharedMisses, SharingStart } from '#store';

/* The messages between an application's thread and its embedded node. They let the thread read the store directly. */

/** Indexes of the shared numbers that the node writes. Times are in milliseconds. */
export const SharedIndex = {
  /** The node's monotonic clock is at most this far ahead of the application's. */
  clockAhead: 0,
  /** How far log time is ahead of the node's monotonic clock. */
  logAhead: 1,
  /** How far log time is ahead of the wall clock. */
  logAheadOfWall: 2,
  /** 1 while the node must see all commands, for `MONITOR` or `CLIENT PAUSE`. */
  needsAll: 3,
} as const;

/** What the application has read since its last report. */
export interface ApplicationReport {
  /** Counts of the commands served in the application's thread, keyed by name. */
  readonly calls: ReadonlyMap<string, number>;
  /** The number of eligible commands that the application sent to the node instead. */
  readonly sent: number;
  readonly hits: number;
  readonly misses: number;
  /** The result of `SharedReader.takeMisses`. */
  readonly missedKeys: SharedMisses | undefined;
  /** The result of `SharedReader.takeReads`. */
  readonly reads: Uint32Array | undefined;
}

/**
 * A message from the application to the node. `open` starts the exchange, `renew` requests a lease, and `active`
 * signals the first read since the last report. `atMs` is the application's monotonic time.
 */
export type ToNode =
  | { readonly kind: 'open' | 'renew' | 'active'; readonly atMs: number }
  | { readonly kind: 'report'; readonly atMs: number; readonly report: ApplicationReport };

export interface ApplicationStart {
  readonly kind: 'start';
  readonly store: SharingStart;
  readonly storePort: MessagePort;
  /** The memory of the `LeaseTable`, of the `SharedIndex` numbers, and of `KeyFrequencies`. */
  readonly lease: SharedArrayBuffer;
  readonly numbers: SharedArrayBuffer;
  readonly frequencies: SharedArrayBuffer;
}

/** A message from the node to the application. `start` shares the store, and `report` requests a report. */
export type ToApplication = ApplicationStart | { readonly kind: 'report' };
