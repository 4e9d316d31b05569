import type { Fault, StatusError } from '@dcache/grpc';
import {
  DcacheError,
  type ErrorCode,
  errorMetadata,
  errorTable,
  type FailureReason,
  isUnknownOutcome,
  reasonMetadata,
} from '@dcache/protocol';
import { changesNothing } from '../access.js';

/** The error code for each fault that the gRPC server itself finds. */
const codes: Readonly<Record<Exclude<Fault, 'unfinished'>, ErrorCode>> = {
  'no-method': 'method-not-allowed',
  'bad-request': 'bad-argument',
  'too-large': 'too-large',
  'metadata-too-large': 'too-large',
  'too-late': 'timeout',
  'no-room': 'overloaded',
  'handler-failed': 'internal',
};

/** Adds the exact error code to the trailers of a failed call, unless a handler has done so. */
export function nameFailure(error: StatusError, path = ''): StatusError {
  // Our handlers and the check of tokens have added their code.
  if (error.fault === undefined && error.metadata) return error;
  const code = codeOf(error, path);
  const trailers = {
    ...error.metadata?.getMap(),
    ...errorTrailers(code, error.fault === 'too-late' ? 'too-late' : 'unfinished'),
  };
  const details = code === 'unknown-outcome' ? new DcacheError(code, error.details ?? '').message : error.details;
  return { ...error, ...(details !== undefined && { details }), metadata: { getMap: () => trailers } };
}

/** The trailers that name an error. `ofTimeout` is the reason if the code is `timeout`. */
export function errorTrailers(code: ErrorCode, ofTimeout: FailureReason): Record<string, string> {
  const trailers: Record<string, string> = { [errorMetadata]: code };
  if (code === 'timeout') trailers[reasonMetadata] = ofTimeout;
  else if (isUnknownOutcome(code)) trailers[reasonMetadata] = 'unfinished' satisfies FailureReason;
  return trailers;
}

function codeOf({ fault, code }: StatusError, path: string): ErrorCode {
  switch (fault) {
    case 'unfinished':
      return changesNothing(path) ? 'timeout' : 'unknown-outcome';
    case undefined:
      return ofStatus.get(code ?? 0) ?? 'internal';
    default:
      return codes[fault];
  }
}

/** For the handlers of health and reflection, which only set a status: the first error code with this status. */
const ofStatus: ReadonlyMap<number, ErrorCode> = new Map(
  (Object.keys(errorTable) as ErrorCode[]).reverse().map((code) => [errorTable[code].grpc, code] as const),
);
