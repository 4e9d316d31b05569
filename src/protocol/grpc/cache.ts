/**
 * Converts requests of the `dcache.v1.Cache` service to commands, and replies to responses. Invalid requests and failed
 * writes throw a `DcacheError`.
 */

import { create } from '@bufbuild/protobuf';
import { TextSet } from '#base';
import { checkReply } from '../check-reply.ts';
import {
  type Command,
  CommandType,
  type Condition,
  ConditionType,
  type EntryWrite,
  noTtl,
  type OpenSessionCommand,
  type Reply,
  ReplyType,
  type SessionStamp,
  type SetManyCommand,
} from '../command.ts';
import { type Found, ReadLevel } from '../command-handler.ts';
import { maxDurationMs } from '../duration.ts';
import { DcacheError } from '../errors.ts';
import {
  Cache,
  type CloseSessionResponse,
  CloseSessionResponseSchema,
  Consistency,
  type DeleteRequest,
  type DeleteResponse,
  DeleteResponseSchema,
  type Entry,
  EntrySchema,
  type GetManyResponse,
  GetManyResponseSchema,
  type GetResponse,
  GetResponseSchema,
  type OpenSessionRequest,
  type OpenSessionResponse,
  OpenSessionResponseSchema,
  type SessionStamp as SessionStampMessage,
  type SetManyRequest,
  type SetManyResponse,
  SetManyResponseSchema,
  type SetRequest,
  type SetResponse,
  SetResponseSchema,
} from '../gen/dcache/v1/cache_pb.ts';
import { checkKey, checkValueBytes, type Limits, maxManyBytes, maxManyKeys } from '../limits.ts';
import type { SessionHandles } from '../permission.ts';
import { parseReadLevel } from '../read-level.ts';
import { ttlLeft } from '../ttl.ts';
import {
  decodeBatchResponse,
  decodeGetResponse,
  decodeIncrementResponse,
  decodeSetResponse,
  encodeBatchRequest,
  encodeGetRequest,
  encodeIncrementRequest,
  encodeSetRequest,
} from './client-codec.ts';
import { encodeBatchResponse, encodeGetResponse } from './large-entry.ts';
import { type GrpcMethods, grpcMethods } from './method.ts';

/** The methods of the service `dcache.v1.Cache`. */
export const cacheServiceV1: GrpcMethods<typeof Cache> = withFastCodecs(grpcMethods(Cache));

/** Uses handwritten codecs for the frequent calls, and falls back to the protobuf library for unusual messages. */
function withFastCodecs(methods: GrpcMethods<typeof Cache>): GrpcMethods<typeof Cache> {
  const { batch, get, increment, set } = methods;
  const fastMethods: GrpcMethods<typeof Cache> = {
    ...methods,
    batch: {
      ...batch,
      requestSerialize: (request) => encodeBatchRequest(request, fastMethods) ?? batch.requestSerialize(request),
      responseSerialize: encodeBatchResponse,
      responseDeserialize: (bytes) => decodeBatchResponse(bytes, fastMethods) ?? batch.responseDeserialize(bytes),
    },
    get: {
      ...get,
      requestSerialize: (request) => encodeGetRequest(request) ?? get.requestSerialize(request),
      responseSerialize: encodeGetResponse,
      responseDeserialize: (bytes) => decodeGetResponse(bytes) ?? get.responseDeserialize(bytes),
    },
    increment: {
      ...increment,
      requestSerialize: (request) => encodeIncrementRequest(request) ?? increment.requestSerialize(request),
      responseDeserialize: (bytes) => decodeIncrementResponse(bytes) ?? increment.responseDeserialize(bytes),
    },
    set: {
      ...set,
      requestSerialize: (request) => encodeSetRequest(request) ?? set.requestSerialize(request),
      responseDeserialize: (bytes) => decodeSetResponse(bytes) ?? set.responseDeserialize(bytes),
    },
  };
  return fastMethods;
}

const defaultSessionTtlMs = 300_000;
const maxSessionTtlMs = 86_400_000;

/** Returns the consistency level from the request or else its metadata. Undefined selects the server's default. */
export function v1ReadLevel(consistency: Consistency, metadata: string | undefined): ReadLevel | undefined {
  switch (consistency) {
    case Consistency.UNSPECIFIED:
      return parseReadLevel(metadata, 'dcache-consistency');
    case Consistency.LOCAL:
      return ReadLevel.local;
    case Consistency.LEASE:
      return ReadLevel.lease;
    case Consistency.LINEARIZABLE:
      return ReadLevel.linearizable;
    default:
      throw new DcacheError('bad-argument', `consistency must be from 0 to 3, got ${consistency as number}`);
  }
}

/** Validates and returns the keys of a multi-key request. */
export function v1Keys(keys: readonly Uint8Array[], limits: Limits): readonly Uint8Array[] {
  checkCount(keys.length, 'keys');
  for (const key of keys) checkKey(key, limits);
  return keys;
}

export function v1SetCommand(request: SetRequest, limits: Limits): Command {
  const { key, value, ttlMs, flags, condition } = parseEntryWrite(request, limits);
  const session = parseSessionStamp(request.session);
  return { type: CommandType.set, key, value, ttlMs, flags, condition, session, idempotency: undefined };
}

/** Validates and converts a `SetMany` request. Duplicate keys are rejected as ambiguous. */
export function v1SetManyCommand(request: SetManyRequest, limits: Limits): SetManyCommand {
  checkCount(request.sets.length, 'sets');
  let bytes = 0;
  const seenKeys = new TextSet();
  const sets = request.sets.map((set, at) => {
    if (set.session)
      throw new DcacheError('bad-argument', `set ${at} has its own session; use one session for the whole request`);
    bytes += set.key.length + set.value.length;
    const keyText = Buffer.from(set.key).toString('latin1');
    if (seenKeys.has(keyText)) throw new DcacheError('bad-argument', `set ${at} has the same key as an earlier set`);
    seenKeys.add(keyText);
    return parseEntryWrite(set, limits);
  });
  const maxBytes = limits.maxValueBytes + limits.maxKeyBytes;
  if (bytes > maxBytes)
    throw new DcacheError(
      'too-large',
      `the keys and values total ${bytes} bytes; the limit for one SetMany is ${maxBytes}`,
    );
  return { type: CommandType.setMany, sets, session: parseSessionStamp(request.session) };
}

export function v1DeleteCommand(request: DeleteRequest, limits: Limits): Command {
  checkKey(request.key, limits);
  return {
    type: CommandType.delete,
    key: request.key,
    condition: toCondition(request.condition),
    session: parseSessionStamp(request.session),
  };
}

export function v1OpenSessionCommand(request: OpenSessionRequest): OpenSessionCommand {
  const ttlMs = toNumber(request.ttlMs, 'ttl_ms', maxSessionTtlMs) || defaultSessionTtlMs;
  return { type: CommandType.openSession, ttlMs };
}

export function v1CloseSessionCommand(session: bigint): Command {
  return { type: CommandType.closeSession, id: toNumber(session, 'session') };
}

/** Builds the response to a `Get`. The remaining TTL is relative to the log time `nowMs`. */
export function v1GetResponse(found: Found | undefined, nowMs: number): GetResponse {
  return create(GetResponseSchema, found ? { entry: entryMessage(found, nowMs) } : {});
}

export function v1GetManyResponse(found: readonly (Found | undefined)[], nowMs: number): GetManyResponse {
  const bytes = found.reduce((sum, entry) => sum + (entry?.value.length ?? 0), 0);
  if (bytes > maxManyBytes)
    throw new DcacheError(
      'too-large',
      `the values total ${bytes} bytes, but the response limit is ${maxManyBytes}; request fewer keys`,
    );
  return create(GetManyResponseSchema, { results: found.map((entry) => v1GetResponse(entry, nowMs)) });
}

export function v1SetResponse(reply: Reply): SetResponse {
  return create(SetResponseSchema, { revision: BigInt(checkSessionReply(reply)) });
}

/** Builds the response to a `SetMany`. The keys have consecutive revisions, and the reply contains the last one. */
export function v1SetManyResponse(reply: Reply, setCount: number): SetManyResponse {
  // In a failed reply, `count` is the index of the set that was rejected.
  if (reply.type !== ReplyType.ok && reply.count !== undefined) throwSetManyError(reply, reply.count);
  const lastRevision = checkSessionReply(reply);
  return create(SetManyResponseSchema, {
    revisions: Array.from({ length: setCount }, (_, at) => BigInt(lastRevision - setCount + 1 + at)),
  });
}

export function v1DeleteResponse(reply: Reply): DeleteResponse {
  if (reply.type === ReplyType.notFound) return create(DeleteResponseSchema);
  return create(DeleteResponseSchema, { deleted: true, revision: BigInt(checkSessionReply(reply)) });
}

/** A node with an engine reports in the reply's `count` for how long a write may be repeated. */
export function v1OpenSessionResponse(reply: Reply, ttlMs: number, handles?: SessionHandles): OpenSessionResponse {
  const id = checkReply(reply);
  return create(OpenSessionResponseSchema, {
    session: BigInt(handles?.handleOf(id) ?? id),
    ttlMs: BigInt(ttlMs),
    repeatWindowMs: BigInt(reply.count ?? 0),
  });
}

export function v1CloseSessionResponse(): CloseSessionResponse {
  return create(CloseSessionResponseSchema);
}

/**
 * Returns the revision of a successful write, and throws otherwise. Unlike `checkReply`, it reports session failures
 * with their own error codes. If the session has expired, a client that has sent the write only once can safely resend
 * it.
 */
export function checkSessionReply(reply: Reply): number {
  if (reply.type === ReplyType.outOfOrder)
    throw new DcacheError(
      'out-of-order',
      'the preceding write was not processed first, so nothing was done; resend this write with a new sequence number',
    );
  if (reply.type === ReplyType.sessionExpired)
    throw new DcacheError(
      'session-expired',
      'the session has expired, so this attempt had no effect; if the write was sent before, it may or may not have been applied',
      { statesOutcome: true },
    );
  return checkReply(reply);
}

/** Throws the error for a failed reply, with the index `at` of the rejected set added to its message. */
function throwSetManyError(reply: Reply, at: number): never {
  try {
    checkReply(reply);
  } catch (error) {
    if (error instanceof DcacheError)
      throw new DcacheError(error.code, `set ${at} was rejected, so none was written: ${error.message}`, {
        statesOutcome: true,
      });
    throw error;
  }
  throw new DcacheError('internal', `a set was rejected with reply type ${reply.type}`);
}

function entryMessage(found: Found, nowMs: number): Entry {
  return create(EntrySchema, {
    value: found.value,
    revision: BigInt(found.revision),
    ttlMs: BigInt(ttlLeft(found.expiresAtMs, nowMs)),
  });
}

function parseEntryWrite(request: SetRequest, limits: Limits): EntryWrite {
  checkKey(request.key, limits);
  checkValueBytes(request.value.length, limits);
  return {
    key: request.key,
    value: request.value,
    ttlMs: parseTtl(request),
    flags: 0,
    condition: toCondition(request.condition),
  };
}

/** Returns the TTL in milliseconds, 0 for the server's default, or `noTtl` for no expiry. */
function parseTtl(request: SetRequest): number {
  const ttlMs = toNumber(request.ttlMs, 'ttl_ms', maxDurationMs);
  if (!request.noTtl) return ttlMs;
  if (ttlMs !== 0) throw new DcacheError('bad-argument', `ttl_ms is ${ttlMs} and no_ttl is true; set only one of them`);
  return noTtl;
}

function toCondition(condition: SetRequest['condition'] | DeleteRequest['condition']): Condition | undefined {
  switch (condition.case) {
    case undefined:
      return undefined;
    case 'ifAbsent':
    case 'ifPresent':
      if (!condition.value)
        throw new DcacheError(
          'bad-argument',
          `${condition.case === 'ifAbsent' ? 'if_absent' : 'if_present'} must be true or omitted`,
        );
      return { type: condition.case === 'ifAbsent' ? ConditionType.absent : ConditionType.present, revision: 0 };
    case 'ifRevision':
      return { type: ConditionType.revision, revision: toNumber(condition.value, 'if_revision') };
  }
}

/** Validates and converts a request's optional session stamp. */
export function parseSessionStamp(stamp: SessionStampMessage | undefined): SessionStamp | undefined {
  if (!stamp) return undefined;
  const session = toNumber(stamp.session, 'session');
  // An ordered write carries its sequence number in `ordered`, so that a server without ordering rejects the stamp.
  const sequence = toNumber((stamp.ordered ?? stamp).sequence, 'sequence');
  const lowestUnanswered = toNumber(stamp.lowestUnanswered, 'lowest_unanswered');
  if (session === 0 || sequence === 0 || lowestUnanswered > sequence)
    throw new DcacheError(
      'bad-argument',
      `invalid session stamp (session ${session}, sequence ${sequence}, lowest_unanswered ${lowestUnanswered}); session and sequence must be at least 1, and lowest_unanswered must not exceed sequence`,
    );
  if (!stamp.ordered) return { session, sequence, lowestUnanswered };
  return { session, sequence, lowestUnanswered, after: toNumber(stamp.ordered.after, 'after') };
}

function checkCount(count: number, name: string): void {
  if (count === 0 || count > maxManyKeys)
    throw new DcacheError('bad-argument', `a call must have 1 to ${maxManyKeys} ${name}, got ${count}`);
}

/** Converts the uint64 field `name` to a number. Throws `bad-argument` if it exceeds `max`. */
export function toNumber(value: bigint, name: string, max: number = Number.MAX_SAFE_INTEGER): number {
  if (value > BigInt(max)) throw new DcacheError('bad-argument', `${name} must be from 0 to ${max}, got ${value}`);
  return Number(value);
}
