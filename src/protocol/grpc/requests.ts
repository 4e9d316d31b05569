/**
 * Builds the requests that a client sends to the `dcache.v1` services. The most frequent ones are object literals,
 * because `create` uses reflection, which is a large part of a call's cost.
 */

import { create } from '@bufbuild/protobuf';
import { type Condition, ConditionType, noTtl, type SessionStamp } from '../command.ts';
import type { ReadLevel } from '../command-handler.ts';
import {
  type LeaveRequest,
  LeaveRequestSchema,
  type SnapshotRestoreRequest,
  SnapshotRestoreRequestSchema,
  type SnapshotSaveRequest,
  SnapshotSaveRequestSchema,
  type StatusRequest,
  StatusRequestSchema,
  type TransferLeadershipRequest,
  TransferLeadershipRequestSchema,
} from '../gen/dcache/v1/admin_pb.ts';
import {
  type CloseSessionRequest,
  CloseSessionRequestSchema,
  Consistency,
  type DeleteManyRequest,
  DeleteManyRequestSchema,
  type DeleteRequest,
  DeleteRequestSchema,
  type GetManyRequest,
  GetManyRequestSchema,
  type GetRequest,
  type GetResponse,
  type IncrementRequest,
  type OpenSessionRequest,
  OpenSessionRequestSchema,
  type ScanRequest,
  ScanRequestSchema,
  type SessionStamp as SessionStampMessage,
  type SetManyRequest,
  SetManyRequestSchema,
  type SetRequest,
  type TouchRequest,
  TouchRequestSchema,
} from '../gen/dcache/v1/cache_pb.ts';
import { asBuffer } from './method.ts';

/** The parameters of a single-key write. */
export interface WriteInit {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The TTL in milliseconds: 0 for the server's default, or `noTtl` for no expiry. */
  readonly ttlMs: number;
  readonly condition?: Condition | undefined;
}

/** The result of a single-key read. */
export interface EntryView {
  readonly value: Buffer;
  readonly revision: number;
  /** Remaining TTL in milliseconds, or undefined if the key never expires. */
  readonly ttlMs: number | undefined;
}

const consistencies: Readonly<Record<ReadLevel, Consistency>> = {
  local: Consistency.LOCAL,
  lease: Consistency.LEASE,
  linearizable: Consistency.LINEARIZABLE,
};

function toConsistency(level: ReadLevel | undefined): Consistency {
  return level ? consistencies[level] : Consistency.UNSPECIFIED;
}

export function v1GetRequest(key: Uint8Array, level: ReadLevel | undefined): GetRequest {
  return {
    $typeName: 'dcache.v1.GetRequest',
    key,
    consistency: toConsistency(level),
  };
}

export function v1GetManyRequest(keys: readonly Uint8Array[], level: ReadLevel | undefined): GetManyRequest {
  return create(GetManyRequestSchema, {
    keys: [...keys],
    consistency: toConsistency(level),
  });
}

/** Returns a response's entry, or undefined if the key does not exist. The value is a view of the response. */
export function fromV1GetResponse(response: Pick<GetResponse, 'entry'>): EntryView | undefined {
  const { entry } = response;
  if (!entry) return undefined;
  return {
    value: asBuffer(entry.value),
    revision: Number(entry.revision),
    ttlMs: ttlOfMessage(entry.ttlMs),
  };
}

/** Converts a message's `ttl_ms`. Returns undefined if the key never expires. */
export function ttlOfMessage(ttlMs: bigint): number | undefined {
  return ttlMs === 0n ? undefined : Number(ttlMs);
}

export function v1SetRequest(init: WriteInit, session: SessionStamp | undefined): SetRequest {
  const { key, value, ttlMs, condition } = init;
  const request: SetRequest = {
    $typeName: 'dcache.v1.SetRequest',
    key,
    value,
    ttlMs: ttlMs === noTtl ? 0n : BigInt(ttlMs),
    noTtl: ttlMs === noTtl,
    condition: condition ? toConditionField(condition) : { case: undefined },
  };
  if (session) request.session = toStampMessage(session);
  return request;
}

export function v1SetManyRequest(sets: readonly WriteInit[], session: SessionStamp | undefined): SetManyRequest {
  return create(SetManyRequestSchema, {
    sets: sets.map((set) => v1SetRequest(set, undefined)),
    ...(session ? { session: toStampMessage(session) } : {}),
  });
}

/** Builds a `Delete` request. Only the `present` and `revision` conditions are supported. */
export function v1DeleteRequest(
  key: Uint8Array,
  condition: Condition | undefined,
  session: SessionStamp | undefined,
): DeleteRequest {
  return create(DeleteRequestSchema, {
    key,
    ...(condition?.type === ConditionType.present ? { condition: { case: 'ifPresent', value: true } } : {}),
    ...(condition?.type === ConditionType.revision
      ? { condition: { case: 'ifRevision', value: BigInt(condition.revision) } }
      : {}),
    ...(session ? { session: toStampMessage(session) } : {}),
  });
}

/**
 * Builds an `Increment` request. `ttlMs` applies only to a new entry: 0 for the server's default, `noTtl` for no
 * expiry.
 */
export function v1IncrementRequest(
  key: Uint8Array,
  amount: bigint,
  ttlMs: number,
  session: SessionStamp | undefined,
): IncrementRequest {
  const request: IncrementRequest = {
    $typeName: 'dcache.v1.IncrementRequest',
    key,
    amount,
    ttlMs: ttlMs === noTtl ? 0n : BigInt(ttlMs),
    noTtl: ttlMs === noTtl,
  };
  if (session) request.session = toStampMessage(session);
  return request;
}

export function v1TouchRequest(key: Uint8Array, ttlMs: number, session: SessionStamp | undefined): TouchRequest {
  return create(TouchRequestSchema, { key, ...toTtlFields(ttlMs), session: session && toStampMessage(session) });
}

export function v1DeleteManyRequest(keys: readonly Uint8Array[], session: SessionStamp): DeleteManyRequest {
  return create(DeleteManyRequestSchema, { keys: [...keys], session: toStampMessage(session) });
}

export function v1ScanRequest(prefix: Uint8Array, cursor: string, level: ReadLevel | undefined): ScanRequest {
  const consistency = toConsistency(level);
  return create(ScanRequestSchema, { prefix, cursor, consistency });
}

export function v1OpenSessionRequest(ttlMs: number): OpenSessionRequest {
  return create(OpenSessionRequestSchema, { ttlMs: BigInt(ttlMs) });
}

export function v1CloseSessionRequest(session: number): CloseSessionRequest {
  return create(CloseSessionRequestSchema, { session: BigInt(session) });
}

export function v1StatusRequest(): StatusRequest {
  return create(StatusRequestSchema);
}

export function v1TransferLeadershipRequest(to: string | undefined): TransferLeadershipRequest {
  return create(TransferLeadershipRequestSchema, { to: to ?? '' });
}

export function v1LeaveRequest(id: string): LeaveRequest {
  return create(LeaveRequestSchema, { id });
}

export function v1SnapshotSaveRequest(level: ReadLevel | undefined): SnapshotSaveRequest {
  return create(SnapshotSaveRequestSchema, {
    consistency: toConsistency(level),
  });
}

export function v1SnapshotRestoreRequest(data: Uint8Array, replace: boolean): SnapshotRestoreRequest {
  return create(SnapshotRestoreRequestSchema, { data, replace });
}

function toTtlFields(ttlMs: number): { readonly noTtl: true } | { readonly ttlMs: bigint } {
  return ttlMs === noTtl ? { noTtl: true } : { ttlMs: BigInt(ttlMs) };
}

function toConditionField(condition: Condition): SetRequest['condition'] {
  switch (condition.type) {
    case ConditionType.absent:
      return { case: 'ifAbsent', value: true };
    case ConditionType.present:
      return { case: 'ifPresent', value: true };
    case ConditionType.revision:
      return { case: 'ifRevision', value: BigInt(condition.revision) };
  }
}

/** Converts a session stamp. If the write must follow another (`after`), its sequence number moves to `ordered`. */
export function toStampMessage(stamp: SessionStamp): SessionStampMessage {
  const message: SessionStampMessage = {
    $typeName: 'dcache.v1.SessionStamp',
    session: BigInt(stamp.session),
    sequence: BigInt(stamp.sequence),
    lowestUnanswered: BigInt(stamp.lowestUnanswered),
  };
  if (!stamp.after) return message;
  message.ordered = { $typeName: 'dcache.v1.OrderedSequence', sequence: message.sequence, after: BigInt(stamp.after) };
  // A server that does not know `ordered` then rejects the stamp, instead of ignoring the order.
  message.sequence = 0n;
  return message;
}
