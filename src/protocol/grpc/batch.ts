/** Builds and validates the messages of `dcache.v1.Cache.Batch`, which carries several calls in one request. */

import type { SessionStamp } from '../command.ts';
import { DcacheError } from '../errors.ts';
import type { BatchCall, BatchRequest, BatchResponse, BatchResult } from '../gen/dcache/v1/cache_pb.ts';
import { parseSessionStamp } from './cache.ts';
import { toStampMessage } from './requests.ts';

/** The names of the methods that a batch can contain. */
export type BatchMethod = NonNullable<BatchCall['request']['case']>;
/**
 * The response or error of one call. It has no `case` if a read could not run in order, usually because an earlier
 * attempt had already applied the writes that follow it in the batch.
 */
export type BatchOutcome = BatchResult['response'];

/** The maximum number of calls in a batch. A session can retain this many write results for retries. */
export const maxBatchCalls = 1_024;
/** The maximum number of keys in all calls of a batch. */
export const maxBatchKeys = 4_096;

/** Wraps a request for use in a batch. `metadata` holds alternating names and values. */
export function v1BatchCall(method: BatchMethod, request: unknown, metadata: readonly string[] = []): BatchCall {
  return {
    $typeName: 'dcache.v1.BatchCall',
    request: { case: method, value: request } as BatchCall['request'],
    metadata: metadata as string[],
  };
}

export function v1BatchRequest(calls: BatchCall[], session: SessionStamp | undefined): BatchRequest {
  return {
    $typeName: 'dcache.v1.BatchRequest',
    calls,
    session: session && toStampMessage(session),
    attempt: { case: 'retry', value: false },
  };
}

export function v1BatchResponse(outcomes: readonly BatchOutcome[]): BatchResponse {
  const results = outcomes.map((response): BatchResult => ({ $typeName: 'dcache.v1.BatchResult', response }));
  return { $typeName: 'dcache.v1.BatchResponse', results };
}

/** Validates the structure of a batch, and returns its session stamp. Each call's handler validates its arguments. */
export function checkBatch({ calls, session }: BatchRequest): SessionStamp | undefined {
  if (calls.length === 0) throw new DcacheError('bad-argument', 'a batch must have at least one call');
  let keyCount = 0;
  for (const [at, { request, metadata }] of calls.entries()) {
    if (request.case === undefined) throw malformedError(at, 'has a missing or unsupported request');
    if ('session' in request.value && request.value.session)
      throw malformedError(at, 'has its own session; set one session for the whole batch');
    if (metadata.length % 2 !== 0) throw malformedError(at, 'has a metadata name without a value');
    if (request.case === 'getMany') keyCount += request.value.keys.length;
    else if (request.case === 'setMany') keyCount += request.value.sets.length;
    else keyCount++;
  }
  if (calls.length > maxBatchCalls || keyCount > maxBatchKeys)
    throw new DcacheError(
      'too-large',
      `the batch has ${calls.length} calls and ${keyCount} keys, but the limits are ${maxBatchCalls} and ${maxBatchKeys}, so nothing was done; split the batch`,
    );
  return parseSessionStamp(session);
}

function malformedError(at: number, fault: string): DcacheError {
  return new DcacheError('bad-argument', `call ${at} of the batch ${fault}; nothing was done`);
}
