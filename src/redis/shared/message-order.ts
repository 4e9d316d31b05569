import type { Clock } from '#base';
import { type ChangeListener, hidesWrites } from '#state';
import type { RespCache } from '../node/cache.ts';

/** Waiting messages are dropped if the writes that precede them are not applied within this time. */
const maxWaitMs = 10_000;
/** The revision of a message that waits for no write. */
const noRevision = 0;
const pollIntervalMs = 1;
/** The estimated memory overhead per waiting message. */
const overheadBytes = 256;

interface WaitingMessage {
  readonly revision: number;
  readonly bytes: number;
  readonly deadlineMs: number;
  readonly deliver: () => void;
  /** Marks a callback from `drained`, which runs even if the messages before it are dropped. */
  readonly isBarrier: boolean;
}

export interface MessageOrderLimit {
  /** The waiting messages are dropped if another one arrives while they exceed this size. */
  readonly maxBytes: number;
  readonly onDropped: () => void;
  /** Whether the node has stopped applying writes in time. */
  readonly isStuck?: () => boolean;
}

/**
 * Orders pub/sub messages relative to writes. Messages bypass the log, so they can arrive before their publisher's
 * earlier writes. They wait here, in order, until those writes are applied. They wait no longer, so that later writes
 * do not overtake them.
 */
export class MessageOrder {
  readonly #cache: Pick<RespCache, 'revision' | 'listen'> | undefined;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly #limit: MessageOrderLimit;
  #queue: WaitingMessage[] = [];
  #bytes = 0;
  #barrierCount = 0;
  /** Set while listening for changes that make messages due. */
  #stopListening: (() => void) | undefined;
  #isDeliveryScheduled = false;
  /** Set while `#holdForListeners` suspends delivery. */
  #isHeld = false;

  /** `cache` is undefined if an engine holds the data. */
  constructor(
    cache: Pick<RespCache, 'revision' | 'listen'> | undefined,
    clock: Pick<Clock, 'monotonicMs' | 'after'>,
    limit: MessageOrderLimit,
  ) {
    this.#limit = limit;
    this.#cache = cache;
    this.#clock = clock;
  }

  /**
   * Like `RespCache.listen`, for listeners that notify clients. Each change is reported after the messages that precede
   * its write and before those that follow it, regardless of listener order.
   */
  readonly listen = (listener: ChangeListener): (() => void) => {
    // An engine does not report its changes.
    if (!this.#cache) return () => {};
    return this.#cache.listen((change) => {
      if (this.#queue.length > 0) {
        // A snapshot stands for writes that are not reported individually, so the listeners must handle it first.
        if (hidesWrites(change)) this.#holdForListeners();
        else this.#deliverUpTo(change.revision - 1);
      }
      listener(change);
    });
  };

  /** Whether a message can be delivered now, given the revision of its publisher's last write. */
  isDue(revision: number): boolean {
    return this.#queue.length === 0 && (revision === noRevision || !this.#cache || this.#cache.revision >= revision);
  }

  /**
   * Calls `deliver` once `revision` is applied and earlier messages are delivered. If the queue is over its size limit,
   * first drops the waiting messages. `isBarrier` is set only by `drained`.
   */
  add(revision: number, bytes: number, deliver: () => void, isBarrier = false): void {
    if (!isBarrier && this.#bytes > this.#limit.maxBytes) this.#dropAll();
    if (this.isDue(revision)) return deliver();
    const deadlineMs = this.#clock.monotonicMs() + maxWaitMs;
    this.#bytes += bytes + overheadBytes;
    this.#queue.push({ revision, bytes, deadlineMs, deliver, isBarrier });
    if (this.#stopListening) return;
    this.#stopListening = this.listen(() => this.#deliverAfterWrite());
    this.#clock.after(pollIntervalMs, this.#poll);
  }

  /** Resolves once all currently waiting messages have been delivered or dropped. */
  drained(): Promise<void> {
    this.#barrierCount++;
    return new Promise((resolve) => {
      const pass = (): void => {
        this.#barrierCount--;
        resolve();
      };
      const isBarrier = true;
      const bytes = 0;
      this.add(noRevision, bytes, pass, isBarrier);
    });
  }

  #dropAll(): void {
    this.#bytes = 0;
    for (const { isBarrier, deliver } of this.#queue.splice(0)) if (isBarrier) deliver();
    this.#limit.onDropped();
  }

  /**
   * Holds messages after a snapshot is installed. The snapshot contains the writes that they are waiting for, but does
   * not report those writes individually. Listeners must therefore first invalidate their keys or disconnect their
   * subscribers, which they may do in a microtask.
   */
  #holdForListeners(): void {
    this.#isHeld = true;
    const release = (): void => {
      this.#isHeld = false;
      this.#deliverUpTo(this.#cache!.revision);
    };
    // The second microtask runs after those that the listeners are about to queue.
    queueMicrotask(() => queueMicrotask(release));
  }

  /** Defers delivery until the current write has finished, because one write can report several changes. */
  #deliverAfterWrite(): void {
    if (this.#isDeliveryScheduled) return;
    this.#isDeliveryScheduled = true;
    queueMicrotask(() => {
      this.#isDeliveryScheduled = false;
      this.#deliverUpTo(this.#cache!.revision);
    });
  }

  /** Enforces the timeout, and delivers messages if the revision advanced without a reported change. */
  readonly #poll = (): void => {
    this.#deliverUpTo(this.#cache!.revision);
    if (this.#queue[0] && this.#queue[0].deadlineMs <= this.#clock.monotonicMs()) this.#dropAll();
    // SUBSCRIBE waits for a barrier, and delays all clients' PUBLISH commands meanwhile, so it must not wait for a
    // stuck node.
    if (this.#barrierCount > 0 && this.#limit.isStuck?.()) this.#dropAll();
    if (this.#queue.length > 0) {
      this.#clock.after(pollIntervalMs, this.#poll);
      return;
    }
    this.#stopListening!();
    this.#stopListening = undefined;
  };

  #deliverUpTo(revision: number): void {
    if (this.#isHeld) return;
    const firstNotDueAt = this.#queue.findIndex((message) => message.revision > revision);
    if (firstNotDueAt === 0) return;
    for (const { bytes, deliver } of this.#queue.splice(0, firstNotDueAt === -1 ? this.#queue.length : firstNotDueAt)) {
      this.#bytes -= bytes + overheadBytes;
      deliver();
    }
  }
}
