import { type Clock, realClock } from '#base';
import {
  cacheServiceV1,
  type EntryView,
  fromV1GetNearResponse,
  fromV1NearResponse,
  type NearCacheResponse,
  v1GetNearRequest,
  v1NearRequest,
} from '#protocol';
import type { CallLimit } from '../connection/call-limit.ts';
import type { Servers } from '../connection/servers.ts';
import { sessionExpired } from '../connection/session.ts';
import { ClientError } from '../errors/errors.ts';
import type { ClockReading, NearCache, ReadResult } from './near.ts';
import { nameOf } from './near-store.ts';

/** Interval between lease requests. It allows several renewals within the longest lease, which lasts 375 ms. */
const requestIntervalMs = 100;
/** The client switches servers after this many milliseconds without a response. */
const silenceTimeoutMs = 2_000;
/** Lease requests stop after this many milliseconds without reads, so that writers need not wait for an idle client. */
const idleTimeoutMs = 10_000;

/**
 * Keeps a near cache consistent through a lease from the leader. The leader makes the cache drop a key before writing
 * it, so the cache never serves a value older than an acknowledged write.
 */
export class NearLease {
  readonly #servers: Servers;
  readonly #clock: Clock;
  /** The id that the leader assigned to this cache, or 0 while disconnected. */
  #cacheId = 0;

  constructor(servers: Servers, clock: Clock = realClock) {
    this.#servers = servers;
    this.#clock = clock;
  }

  /** Receives leases and invalidations from the leader. Rejects if the leader is lost or does not support leases. */
  async follow(near: NearCache, signal: AbortSignal): Promise<void> {
    const leader = await this.#servers.reachLeader({ signal });
    const silence = new AbortController();
    const ending = AbortSignal.any([silence.signal, signal, leader.moving].filter((one) => one !== undefined));
    let stopTimer = (): void => {};
    try {
      await leader.duplexStream(cacheServiceV1.near, ending, (send) => {
        const requests = new LeaseRequests(near, (leaseRequestId, acknowledgedId) =>
          send(v1NearRequest({ leaseRequestId, acknowledgedId })),
        );
        stopTimer = this.#clock.every(requestIntervalMs, () => {
          if (!requests.requestLease()) silence.abort(new Error('the server stopped responding'));
        });
        requests.requestLease();
        return (response) => {
          const message = fromV1NearResponse(response);
          if (message.cacheId !== 0) this.#cacheId = message.cacheId;
          requests.onMessage(message);
        };
      });
    } finally {
      stopTimer();
      this.#cacheId = 0;
    }
  }

  /**
   * Reads a key from the leader. Returns undefined if this cache is not registered with a leader that grants leases.
   */
  async read(key: Uint8Array, limit: CallLimit): Promise<ReadResult | undefined> {
    const cache = this.#cacheId;
    if (cache === 0) return undefined;
    try {
      const request = v1GetNearRequest(key, cache);
      const response = await this.#servers.call(cacheServiceV1.getNear, request, 'leader', 'read', limit);
      if (response === sessionExpired) return undefined;
      const { entry, keep } = fromV1GetNearResponse(response);
      // Do not cache the value if the cache has reconnected during the read. The leader recorded the key under the old
      // cache ID, so it would not invalidate the key.
      return { entry: entry as EntryView | undefined, keep: keep && cache === this.#cacheId };
    } catch (error) {
      // Leadership has moved to a node that runs an earlier version, which does not grant leases.
      if (error instanceof ClientError && error.code === 'unsupported') return undefined;
      throw error;
    }
  }
}

/** The client side of the lease protocol: requests leases, and applies and acknowledges invalidations. */
export class LeaseRequests {
  readonly #near: NearCache;
  /** Sends a lease request or acknowledges an invalidation. Pass 0 for the ID that does not apply. */
  readonly #send: (requestId: number, invalidationId: number) => void;
  /** The unanswered lease requests, with the time at which each was sent. */
  readonly #pending = new Map<number, ClockReading>();
  #lastRequestId = 0;

  constructor(near: NearCache, send: (requestId: number, invalidationId: number) => void) {
    this.#near = near;
    this.#send = send;
  }

  /** Requests a lease if the cache is in use. Returns false if the leader has stopped responding. */
  requestLease(): boolean {
    const now = this.#near.now();
    const [oldest] = this.#pending.values();
    if (oldest && now.monotonicMs - oldest.monotonicMs > silenceTimeoutMs) return false;
    if (now.monotonicMs - this.#near.lastReadAtMs > idleTimeoutMs) return true;
    // Record the time before sending, because the lease is measured from the moment of the request.
    this.#pending.set(++this.#lastRequestId, now);
    this.#send(this.#lastRequestId, 0);
    return true;
  }

  /**
   * Handles a message from the leader, which may invalidate keys, grant a requested lease, or assign the cache its ID.
   * IDs that do not apply are 0.
   */
  onMessage({ cacheId, leaseRequestId, leaseMs, invalidationId, keys, isAll }: Required<NearCacheResponse>): void {
    if (isAll) this.#near.forgetAll();
    for (const key of keys) this.#near.forget(nameOf(key));
    if (invalidationId !== 0) this.#send(0, invalidationId);
    const sentAt = this.#pending.get(leaseRequestId);
    this.#pending.delete(leaseRequestId);
    if (sentAt) this.#near.extend(sentAt, leaseMs);
    // The cache is now registered. A lease of 0 ms lets it store values, but not serve them yet.
    else if (cacheId !== 0) this.#near.extend(this.#near.now(), 0);
  }
}
