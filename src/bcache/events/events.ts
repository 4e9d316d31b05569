import { EventEmitter } from 'node:events';
import type { Known } from '#base';
import type { BusMember } from '../bus/bus.ts';
import type { EvictReason } from '../core/record/entry.ts';
import { CacheError } from '../errors.ts';
import { inMicrotask } from '../time/turn.ts';
import { callSafely } from './foreign.ts';

/** A key and its namespace. The root namespace is `''`. */
export interface KeyEvent {
  readonly namespace: string;
  readonly key: string;
}

/**
 * Cache events and their listener arguments. Events without listeners have no overhead. Listeners run after the change
 * is complete. An exception in a listener is emitted as an `error` event; an exception in an `error` listener is
 * logged.
 */
export interface CacheEvents {
  hit: [event: KeyEvent];
  miss: [event: KeyEvent];
  /** A value was stored, either by this node or by a peer. */
  set: [event: KeyEvent & { readonly isLocal: boolean }];
  /** A value was deleted, cleared or invalidated, either by this node or by a peer. */
  delete: [event: KeyEvent];
  /** A value was evicted from this node. Other nodes are not affected. */
  evict: [event: KeyEvent & { readonly reason: EvictReason }];
  expire: [event: KeyEvent];
  /** A filler ran on this node. */
  fill: [event: KeyEvent & { readonly fillMs: number }];
  /** A peer, background fill or listener failed. If there is no `error` listener, the error is logged, never thrown. */
  error: [error: Error];
  'member-join': [member: BusMember];
  'member-leave': [member: BusMember];
  'member-failed': [member: BusMember];
  /** This node started receiving a peer's full state. It keeps serving requests during the transfer. */
  'sync-start': [event: { readonly peer: string }];
  'sync-end': [event: { readonly peer: string; readonly records: number; readonly ok: boolean }];
}

export const eventNames: Known<CacheEvents> = {
  hit: true,
  miss: true,
  set: true,
  delete: true,
  evict: true,
  expire: true,
  fill: true,
  error: true,
  'member-join': true,
  'member-leave': true,
  'member-failed': true,
  'sync-start': true,
  'sync-end': true,
};

/**
 * Limits how many events listeners can trigger by modifying the cache: `baseCascadeLimit`, plus `cascadeLimitPerEvent`
 * for each original event.
 */
const baseCascadeLimit = 1_000;
const cascadeLimitPerEvent = 16;

interface PendingEvent {
  readonly type: keyof CacheEvents;
  readonly event: unknown;
}

/**
 * Calls the listeners. `note` records an event during a change, and `settle` calls the listeners in order when the
 * change is complete, so that they can use the cache. Only `onFault` receives the errors of listeners.
 */
export class Events extends EventEmitter<CacheEvents> {
  /**
   * Whether a read must leave its fast path. True if `hit` or `miss` has a listener, if events are waiting for
   * `settle`, or if the cache is closed, so that the read throws.
   */
  watchesReads = false;
  #isClosed = false;
  #pendingEvents: PendingEvent[] = [];
  #isEmitting = false;
  /** The number of events that listeners may still cause. Negative once an event has been dropped. */
  #cascadeBudget = 0;
  readonly #onFault: (fault: unknown, type: keyof CacheEvents) => void;

  constructor(onFault: (fault: unknown, type: keyof CacheEvents) => void) {
    super();
    this.#onFault = onFault;
    const emitter = this as unknown as EventEmitter;
    emitter.on('newListener', (event: string) => {
      if (event === 'hit' || event === 'miss') this.watchesReads = true;
      // `newListener` fires before the listener is added, so it can only be counted later.
      inMicrotask(() => this.#updateWatchesReads());
    });
    emitter.on('removeListener', () => this.#updateWatchesReads());
  }

  /** Stops emitting key events, because their listeners can no longer use the cache. */
  close(): void {
    this.#isClosed = true;
    // Only the slow path of a read checks whether the cache is closed.
    this.watchesReads = true;
  }

  /** Records an event during a change. */
  note<E extends keyof CacheEvents>(type: E, event: CacheEvents[E][0]): void {
    // Only key events have a namespace.
    if (this.listenerCount(type) === 0 || (this.#isClosed && 'namespace' in event)) return;
    if (this.#isEmitting) {
      this.#cascadeBudget--;
      if (this.#cascadeBudget < 0) return;
    }
    this.#pendingEvents.push({ type, event });
    this.watchesReads = true;
  }

  /** Calls the listeners for all recorded events. Call it when the change is complete. */
  settle(): void {
    if (this.#isEmitting || this.#pendingEvents.length === 0) return;
    this.#isEmitting = true;
    this.#cascadeBudget = this.#pendingEvents.length * cascadeLimitPerEvent + baseCascadeLimit;
    let last: PendingEvent | undefined;
    while (this.#pendingEvents.length > 0) {
      const batch = this.#pendingEvents;
      this.#pendingEvents = [];
      for (const pending of batch) this.#callListeners(pending);
      last = batch.at(-1);
    }
    this.#isEmitting = false;
    this.#updateWatchesReads();
    if (this.#cascadeBudget >= 0 || last === undefined) return;
    const message = `'${last.type}' listeners are modifying the cache in an infinite loop; dropping further events`;
    // Attribute this to an `error` listener, so that it is logged without calling any more listeners.
    this.#onFault(new CacheError('endless-events', message), 'error');
  }

  /** Calls the listeners immediately, for an event outside of a change. */
  emitNow<E extends keyof CacheEvents>(type: E, event: CacheEvents[E][0]): void {
    this.note(type, event);
    this.settle();
  }

  #callListeners({ type, event }: PendingEvent): void {
    for (const listener of this.rawListeners(type as never))
      callSafely(
        () => Reflect.apply(listener, this, [event]) as unknown,
        (fault) => this.#onFault(fault, type),
      );
  }

  #updateWatchesReads(): void {
    this.watchesReads =
      this.#isClosed || this.#pendingEvents.length > 0 || this.listenerCount('hit') + this.listenerCount('miss') > 0;
  }
}
