import type { IndexListener, SharedIndex } from './shared-index.ts';
import {
  HEADER_BYTES,
  HEADER_INDEX,
  HEADER_MAIN_CLOCK,
  HEADER_NOW_MS,
  HEADER_SEQUENCE,
  HEADER_SMALL_CLOCK,
} from './shared-layout.ts';

/** Messages that tell a reader about the store's buffers. They must be processed in order. */
export type SharingMessage =
  | {
      readonly type: 'index';
      /** Increases with each published index. Readers compare it with the number in the shared header. */
      readonly number: number;
      /** The seed of the key hash. */
      readonly seed: number;
      readonly directory: SharedArrayBuffer;
      readonly slabs: readonly SharedArrayBuffer[];
      readonly segments: readonly (readonly [id: number, buffer: SharedArrayBuffer])[];
    }
  | { readonly type: 'slab'; readonly buffer: SharedArrayBuffer }
  | { readonly type: 'segment'; readonly id: number; readonly buffer: SharedArrayBuffer }
  | { readonly type: 'dropped'; readonly id: number };

/** A `MessagePort` of `node:worker_threads`. The `SharedReader` has the other end. */
export interface SharingPort {
  postMessage(message: SharingMessage): void;
}

/** The data that a `SharedReader` needs in addition to its port. It can be sent to another thread. */
export interface SharingStart {
  readonly header: SharedArrayBuffer;
}

/**
 * Lets other threads read a store. Pass it to the store as `sharing`. If another store replaces the first one, pass it
 * to that one too: readers always use the newest store.
 */
export class StoreSharing implements IndexListener {
  readonly #header = new SharedArrayBuffer(HEADER_BYTES);
  readonly #headerWords = new Int32Array(this.#header);
  readonly #headerFloats = new Float64Array(this.#header);
  readonly #ports = new Set<SharingPort>();
  #index: SharedIndex | undefined;
  #seed = 0;

  /** Registers a reader, and starts sending it messages about the store's buffers. */
  open(port: SharingPort): SharingStart {
    this.#ports.add(port);
    if (this.#index) port.postMessage(this.#indexMessage(this.#index));
    return { header: this.#header };
  }

  /** Stops sending messages to a reader. Does not close its port. */
  close(port: SharingPort): void {
    this.#ports.delete(port);
  }

  /** Makes readers use this index. */
  publish(index: SharedIndex, nowMs: number, seed: number): void {
    this.#seed = seed;
    if (this.#index) this.#index.listener = undefined;
    this.#index = index;
    index.listener = this;
    this.nowMs = nowMs;
    // A reader that sees the new number before the message arrives falls back to asking the writer.
    Atomics.add(this.#headerWords, HEADER_INDEX, 1);
    this.#post(this.#indexMessage(index));
  }

  /** Log time, as set by `Store.advance`. */
  set nowMs(nowMs: number) {
    this.#headerFloats[HEADER_NOW_MS] = nowMs;
  }

  /** Publishes the clocks of `EvictionHistory`, for `SharedMisses`. */
  setClocks({ smallClock, mainClock }: { readonly smallClock: number; readonly mainClock: number }): void {
    this.#headerFloats[HEADER_SMALL_CLOCK] = smallClock;
    this.#headerFloats[HEADER_MAIN_CLOCK] = mainClock;
  }

  /**
   * Runs a multi-entry operation atomically for readers. While it is running, they fall back to the writer's thread.
   */
  together<Result>(operation: () => Result): Result {
    // The sequence number is odd until the operation ends.
    Atomics.add(this.#headerWords, HEADER_SEQUENCE, 1);
    // This load is a memory fence, which keeps the operation's writes from being reordered before the increment.
    Atomics.load(this.#headerWords, HEADER_SEQUENCE);
    try {
      return operation();
    } finally {
      Atomics.add(this.#headerWords, HEADER_SEQUENCE, 1);
    }
  }

  /** Announces a new slab of index shards to all readers. */
  slab(buffer: SharedArrayBuffer): void {
    this.#post({ type: 'slab', buffer });
  }

  /** Announces a new segment of records to all readers. */
  segment(id: number, buffer: SharedArrayBuffer): void {
    this.#post({ type: 'segment', id, buffer });
  }

  /** Tells all readers to release a segment. */
  dropped(id: number): void {
    this.#post({ type: 'dropped', id });
  }

  #post(message: SharingMessage): void {
    for (const port of this.#ports) port.postMessage(message);
  }

  #indexMessage(index: SharedIndex): SharingMessage {
    return {
      type: 'index',
      number: this.#headerWords[HEADER_INDEX]!,
      seed: this.#seed,
      directory: index.directory.buffer as SharedArrayBuffer,
      slabs: index.slabs.map(({ buffer }) => buffer as SharedArrayBuffer),
      segments: [...index.segments].map(([{ buffer }, id]) => [id, buffer as SharedArrayBuffer]),
    };
  }
}
