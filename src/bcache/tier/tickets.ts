import { QueueSet } from '#base';

interface Waiter {
  /** The last ticket that was issued before the wait began. */
  readonly lastTicket: number;
  readonly resolve: (isWritten: boolean) => void;
}

/**
 * Numbers the changes that the store does not have yet, so that a caller can wait for the earlier ones while new ones
 * keep coming. A key has at most one running and one queued write. Each holds the ticket of its oldest change.
 */
export class Tickets {
  #lastTicket = 0;
  readonly #open = new QueueSet<number>();
  readonly #queued = new Map<string, number>();
  readonly #running = new Map<string, number>();
  /** The callers that wait for all keys, in the order of their tickets. */
  readonly #waiters = new QueueSet<Waiter>();
  readonly #keyWaiters = new Map<string, Set<Waiter>>();

  /** Whether the store is missing a change of this key, or of any key. */
  isOpen(storeKey?: string): boolean {
    return this.#oldest(storeKey) < Infinity;
  }

  /** Resolves with true when the store has the changes so far, or with false if one of them fails. Requires `isOpen`. */
  wait(storeKey?: string): Promise<boolean> {
    const waiters = storeKey === undefined ? this.#waiters : (this.#keyWaiters.get(storeKey) ?? new Set());
    if (storeKey !== undefined) this.#keyWaiters.set(storeKey, waiters);
    return new Promise((resolve) => waiters.add({ lastTicket: this.#lastTicket, resolve }));
  }

  queued(storeKey: string): void {
    if (this.#queued.has(storeKey)) return;
    this.#queued.set(storeKey, ++this.#lastTicket);
    this.#open.add(this.#lastTicket);
  }

  started(storeKey: string): void {
    this.#running.set(storeKey, this.#queued.get(storeKey)!);
    this.#queued.delete(storeKey);
  }

  finished(storeKey: string): void {
    this.#close(this.#running, storeKey);
  }

  /** Call this if the key's queued write has left the queue without being written. */
  dropped(storeKey: string): void {
    this.#close(this.#queued, storeKey);
  }

  /** Returns the ticket of a failed write to the queue. A newer change of the key takes it over. */
  requeued(storeKey: string): void {
    this.#open.delete(this.#queued.get(storeKey) ?? 0);
    this.#queued.set(storeKey, this.#running.get(storeKey)!);
    this.#running.delete(storeKey);
  }

  /** Ends the waits that depend on a key, or all waits. The tickets stay open. */
  fail(storeKey?: string): void {
    const ticket = this.#oldest(storeKey);
    for (const waiter of this.#waiters) if (waiter.lastTicket >= ticket) settle(this.#waiters, waiter, false);
    for (const key of storeKey === undefined ? this.#keyWaiters.keys() : [storeKey]) {
      for (const { resolve } of this.#keyWaiters.get(key) ?? []) resolve(false);
      this.#keyWaiters.delete(key);
    }
  }

  #oldest(storeKey: string | undefined): number {
    if (storeKey === undefined) return this.#open.oldest() ?? Infinity;
    return this.#running.get(storeKey) ?? this.#queued.get(storeKey) ?? Infinity;
  }

  #close(tickets: Map<string, number>, storeKey: string): void {
    this.#open.delete(tickets.get(storeKey)!);
    tickets.delete(storeKey);
    const waiters = this.#waiters;
    while (waiters.size > 0 && waiters.oldest()!.lastTicket < this.#oldest(undefined))
      settle(waiters, waiters.oldest()!, true);
    const keyWaiters = this.#keyWaiters.get(storeKey);
    if (keyWaiters === undefined) return;
    for (const waiter of keyWaiters) if (waiter.lastTicket < this.#oldest(storeKey)) settle(keyWaiters, waiter, true);
    if (keyWaiters.size === 0) this.#keyWaiters.delete(storeKey);
  }
}

function settle(waiters: Set<Waiter>, waiter: Waiter, isWritten: boolean): void {
  waiters.delete(waiter);
  waiter.resolve(isWritten);
}
