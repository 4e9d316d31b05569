import { create } from '@bufbuild/protobuf';
import type { Found } from '../command-handler.js';
import {
  type GetNearRequest,
  GetNearRequestSchema,
  type GetNearResponse,
  GetNearResponseSchema,
  type NearRequest,
  NearRequestSchema,
  type NearResponse,
  NearResponseSchema,
} from '../gen/dcache/v1/cache_pb.js';
import { toNumber, v1GetResponse } from './cache.js';
import { type EntryView, fromV1GetResponse } from './requests.js';

/** A message from a near cache to the leader. */
export interface NearWord {
  /** The number of a lease request, which the response repeats. 0 for none. */
  readonly ask: number;
  /** The number of the last message whose keys the cache has dropped. */
  readonly forgotten: number;
}

/** A message from the leader to a near cache. */
export interface NearNews {
  /** The id of the cache for `GetNear`. Only in the first message, else 0. */
  readonly cache?: number;
  readonly ask?: number;
  /** The duration of the lease in milliseconds, starting when the request was sent. */
  readonly leaseMs?: number;
  /** The number of this message, if it contains keys to drop. */
  readonly number?: number;
  readonly keys?: readonly Uint8Array[];
  /** The cache must drop all keys. */
  readonly isAll?: boolean;
}

export function v1NearRequest({ ask, forgotten }: NearWord): NearRequest {
  return create(NearRequestSchema, { ask: BigInt(ask), forgotten: BigInt(forgotten) });
}

/** Decodes a near cache's message. Throws a `DcacheError` if a number is out of range. */
export function fromV1NearRequest({ ask, forgotten }: NearRequest): NearWord {
  return { ask: toNumber(ask, 'ask'), forgotten: toNumber(forgotten, 'forgotten') };
}

export function v1NearResponse(message: NearNews): NearResponse {
  const { cache = 0, ask = 0, leaseMs = 0, number = 0, keys = [], isAll = false } = message;
  return create(NearResponseSchema, {
    cache: BigInt(cache),
    ask: BigInt(ask),
    leaseMs: Math.floor(leaseMs),
    number: BigInt(number),
    keys: [...keys],
    all: isAll,
  });
}

export function fromV1NearResponse(response: NearResponse): Required<NearNews> {
  const { cache, ask, leaseMs, number, keys, all } = response;
  return { cache: Number(cache), ask: Number(ask), leaseMs, number: Number(number), keys, isAll: all };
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
