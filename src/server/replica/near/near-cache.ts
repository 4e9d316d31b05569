import { type Clock, TextSet } from '#base';
import type { DcacheError, NearCacheRequest, NearCacheResponse } from '#protocol';

/** The connection to a client. */
export interface NearConnection {
  send(response: NearCacheResponse): void;
  /** Closes the connection with this reason. */
  end(error: DcacheError): void;
}

/** A safety factor for clock drift: the leader waits 10% longer than the lease duration. */
const clockDriftFactor = 1.1;

/** The leader's state for one client with a near cache. */
export class NearCache {
  readonly id: number;
  /** The keys that the client may have in its cache, as Latin-1 strings. */
  readonly names: TextSet = new TextSet();
  readonly #connection: NearConnection;
  readonly #grantLease: () => number;
  readonly #clock: Clock;
  #lastInvalidationId = 0;
  /** The invalidations that the client has not acknowledged yet, oldest first, each with its callback. */
  readonly #pendingAcks: { readonly invalidationId: number; readonly done: () => void }[] = [];
  #leaseUntilMs = Number.NEGATIVE_INFINITY;
  #isOpen = true;

  /** Sends the client its cache ID. `grantLease` returns the duration of a new lease in milliseconds, or 0 for none. */
  constructor(id: number, connection: NearConnection, grantLease: () => number, clock: Clock) {
    this.id = id;
    this.#connection = connection;
    this.#grantLease = grantLease;
    this.#clock = clock;
    connection.send({ cacheId: id });
  }

  /** How long the client may still use its cached values, in milliseconds. */
  get leaseLeftMs(): number {
    return Math.max(0, this.#leaseUntilMs - this.#clock.monotonicMs());
  }

  /** Handles a client's acknowledgment of invalidations, and its request for a lease. */
  receive({ leaseRequestId, acknowledgedId }: NearCacheRequest): void {
    const pending = this.#pendingAcks;
    while (pending.length > 0 && pending[0]!.invalidationId <= acknowledgedId) pending.shift()!.done();
    if (leaseRequestId === 0 || !this.#isOpen) return;
    const leaseMs = this.#grantLease();
    this.#leaseUntilMs = Math.max(this.#leaseUntilMs, this.#clock.monotonicMs() + leaseMs * clockDriftFactor);
    this.#connection.send({ leaseRequestId, leaseMs });
  }

  /**
   * Tells the client to drop these keys, or all keys. `done` is called when the client acknowledges this, which may never
   * happen.
   */
  invalidate(keys: readonly Uint8Array[] | 'all', done: () => void): void {
    if (!this.#isOpen) return;
    const invalidationId = ++this.#lastInvalidationId;
    this.#pendingAcks.push({ invalidationId, done });
    this.#connection.send(keys === 'all' ? { invalidationId, isAll: true } : { invalidationId, keys });
  }

  /** Stops sending messages. The client may use its cached values until its lease expires. */
  close(error?: DcacheError): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#pendingAcks.length = 0;
    if (error) this.#connection.end(error);
  }
}
