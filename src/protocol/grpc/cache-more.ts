/**
 * Converts the requests and responses of `Increment`, `Touch`, `Scan` and `DeleteMany` in `dcache.v1.Cache`, on the
 * server. Invalid requests and failed writes throw a `DcacheError`. See `cache.ts` for the basic methods.
 */

import { create } from '@bufbuild/protobuf';
import { type Command, type Reply, ReplyType } from '../command.ts';
import { maxDurationMs } from '../duration.ts';
import { DcacheError } from '../errors.ts';
import { type Expiry, ExpiryType, keepExpiry } from '../expiry.ts';
import {
  type DeleteManyRequest,
  type DeleteManyResponse,
  DeleteManyResponseSchema,
  type IncrementRequest,
  type IncrementResponse,
  IncrementResponseSchema,
  type ScanResponse,
  ScanResponseSchema,
  type TouchRequest,
  type TouchResponse,
  TouchResponseSchema,
} from '../gen/dcache/v1/cache_pb.ts';
import { deletedOf, deleteManyCommand, type FoundKey, incrementCommand, sumOf, touchCommand } from '../key-commands.ts';
import { checkKey, type Limits, maxManyKeys } from '../limits.ts';
import { ttlLeft } from '../ttl.ts';
import { checkSessionReply, parseSessionStamp, toNumber, v1Keys } from './cache.ts';

export function v1IncrementCommand(request: IncrementRequest, limits: Limits): Command {
  const { key, amount, session } = request;
  checkKey(key, limits);
  return incrementCommand(key, amount, parseExpiry(request) ?? keepExpiry, parseSessionStamp(session));
}

export function v1IncrementResponse(reply: Reply): IncrementResponse {
  const revision = BigInt(checkSessionReply(reply));
  return create(IncrementResponseSchema, { value: sumOf(reply), revision });
}

export function v1TouchCommand(request: TouchRequest, limits: Limits): Command {
  const { key, session } = request;
  checkKey(key, limits);
  const expiry = parseExpiry(request);
  if (!expiry) throw new DcacheError('bad-argument', 'ttl_ms must be greater than 0; use no_ttl to remove the TTL');
  return touchCommand(key, expiry, parseSessionStamp(session));
}

export function v1TouchResponse(reply: Reply): TouchResponse {
  if (reply.type === ReplyType.notFound) return create(TouchResponseSchema);
  return create(TouchResponseSchema, { touched: true, revision: BigInt(checkSessionReply(reply)) });
}

/** Validates and returns a scan's page size. 0 selects the maximum. */
export function v1ScanLimit(limit: number): number {
  if (limit > maxManyKeys)
    throw new DcacheError('bad-argument', `limit must be from 0 to ${maxManyKeys}, got ${limit}`);
  return limit === 0 ? maxManyKeys : limit;
}

/** Builds one page of a scan. Remaining TTLs are relative to the log time `nowMs`. */
export function v1ScanResponse(found: readonly FoundKey[], cursor: string, nowMs: number): ScanResponse {
  const keys = found.map(({ key, revision, expiresAtMs }) => {
    return { key, revision: BigInt(revision), ttlMs: BigInt(ttlLeft(expiresAtMs, nowMs)) };
  });
  return create(ScanResponseSchema, { keys, cursor });
}

export function v1DeleteManyCommand(request: DeleteManyRequest, limits: Limits): Command {
  return deleteManyCommand(v1Keys(request.keys, limits), parseSessionStamp(request.session));
}

export function v1DeleteManyResponse(reply: Reply): DeleteManyResponse {
  checkSessionReply(reply);
  return create(DeleteManyResponseSchema, { deleted: deletedOf(reply) });
}

/** Converts `ttl_ms` and `no_ttl` to an expiry. Returns undefined if neither is set. */
function parseExpiry({ ttlMs, noTtl }: { readonly ttlMs: bigint; readonly noTtl: boolean }): Expiry | undefined {
  const ms = toNumber(ttlMs, 'ttl_ms', maxDurationMs);
  if (noTtl && ms !== 0)
    throw new DcacheError('bad-argument', `ttl_ms is ${ms} and no_ttl is true; set only one of them`);
  if (noTtl) return { type: ExpiryType.never, ms: 0 };
  return ms === 0 ? undefined : { type: ExpiryType.after, ms };
}
