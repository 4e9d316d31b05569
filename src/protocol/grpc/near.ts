/** Converts between the messages of the `Near` and `GetNear` methods and plain objects. */

import { create } from '@bufbuild/protobuf';
import type { Found } from '../command-handler.ts';
import {
  type GetNearRequest,
  GetNearRequestSchema,
  type GetNearResponse,
  GetNearResponseSchema,
  type NearRequest,
  NearRequestSchema,
  type NearResponse,
  NearResponseSchema,
} from '../gen/dcache/v1/cache_pb.ts';
import { toNumber, v1GetResponse } from './cache.ts';
import { type EntryView, fromV1GetResponse } from './requests.ts';

/** A message to the leader from a near cache, which is a client's local copy of the entries it has read. */
export interface NearCacheRequest {
  /** The lease request's sequence number, which the response echoes. 0 if no lease is requested. */
  readonly leaseRequestId: number;
  /** The sequence number of the last invalidation that the cache has processed. */
  readonly acknowledgedId: number;
}

/** A message from the leader to a near cache. */
export interface NearCacheResponse {
  /** The cache's ID, to be passed to `GetNear`. Set in the first message, and 0 afterwards. */
  readonly cacheId?: number;
  /** The sequence number of the lease request that this message responds to. */
  readonly leaseRequestId?: number;
  /** The lease duration in milliseconds, measured from when the request was sent. */
  readonly leaseMs?: number;
  /** This message's sequence number, if it invalidates keys. */
  readonly invalidationId?: number;
  /** The invalidated keys, which the cache must drop. */
  readonly keys?: readonly Uint8Array[];
  /** Whether the cache must drop all keys. */
  readonly isAll?: boolean;
}

export function v1NearRequest({ leaseRequestId, acknowledgedId }: NearCacheRequest): NearRequest {
  return create(NearRequestSchema, { ask: BigInt(leaseRequestId), forgotten: BigInt(acknowledgedId) });
}

/** Decodes a near cache's message. Throws a `DcacheError` if a number is out of range. */
export function fromV1NearRequest({ ask, forgotten }: NearRequest): NearCacheRequest {
  return { leaseRequestId: toNumber(ask, 'ask'), acknowledgedId: toNumber(forgotten, 'forgotten') };
}

export function v1NearResponse(message: NearCacheResponse): NearResponse {
  const { cacheId = 0, leaseRequestId = 0, leaseMs = 0, invalidationId = 0, keys = [], isAll = false } = message;
  return create(NearResponseSchema, {
    cache: BigInt(cacheId),
    ask: BigInt(leaseRequestId),
    leaseMs: Math.floor(leaseMs),
    number: BigInt(invalidationId),
    keys: [...keys],
    all: isAll,
  });
}

export function fromV1NearResponse(response: NearResponse): Required<NearCacheResponse> {
  const { cache, ask, leaseMs, number, keys, all } = response;
  return {
    cacheId: Number(cache),
    leaseRequestId: Number(ask),
    leaseMs,
    invalidationId: Number(number),
    keys,
    isAll: all,
  };
}

export function v1GetNearRequest(key: Uint8Array, cache: number): GetNearRequest {
  return create(GetNearRequestSchema, { key, cache: BigInt(cache) });
}

/**
 * Builds the response to a `GetNear`. `keep` lets the client cache the entry. The remaining TTL is relative to the log
 * time `nowMs`.
 */
export function v1GetNearResponse(found: Found | undefined, nowMs: number, keep: boolean): GetNearResponse {
  const { entry } = v1GetResponse(found, nowMs);
  return create(GetNearResponseSchema, entry ? { entry, keep } : {});
}

/** The entry, and whether it may be cached. */
export function fromV1GetNearResponse(response: GetNearResponse): {
  readonly entry: EntryView | undefined;
  readonly keep: boolean;
} {
  return { entry: fromV1GetResponse(response), keep: response.keep };
}
