import type { Fault, StatusError } from '#grpc';
import {
  DcacheError,
  type ErrorCode,
  errorMetadata,
  errorTable,
  type FailureReason,
  isUnknownOutcome,
  reasonMetadata,
} from '#protocol';
import { isReadOnlyCall } from './permissions.ts';

/** Maps failures detected by the gRPC server itself to error codes. */
const codesByFault: Readonly<Record<Exclude<Fault, 'unfinished'>, ErrorCode>> = {
  'no-method': 'method-not-allowed',
  'bad-request': 'bad-argument',
  'too-large': 'too-large',
  'metadata-too-large': 'too-large',
  'too-late': 'timeout',
  'no-room': 'overloaded',
  'handler-failed': 'internal',
};

/** Adds the exact error code to the trailers of a failed call, unless a handler has done so. */
export function withErrorTrailers(error: StatusError, path = ''): StatusError {
  // Errors from our handlers and the token check already have a code.
  if (error.fault === undefined && error.metadata) return error;
  const code = codeOf(error, path);
  const trailers = {
    ...error.metadata?.getMap(),
    ...errorTrailers(code, error.fault === 'too-late' ? 'too-late' : 'unfinished'),
  };
  // For an unknown outcome, `DcacheError` adds a note that the write may or may not have been applied.
  const details = code === 'unknown-outcome' ? new DcacheError(code, error.details ?? '').message : error.details;
  return { ...error, ...(details !== undefined && { details }), metadata: { getMap: () => trailers } };
}

/** Returns the trailers that identify an error. `timeoutReason` is the reason to report if the code is `timeout`. */
export function errorTrailers(code: ErrorCode, timeoutReason: FailureReason): Record<string, string> {
  const trailers: Record<string, string> = { [errorMetadata]: code };
  if (code === 'timeout') trailers[reasonMetadata] = timeoutReason;
  else if (isUnknownOutcome(code)) trailers[reasonMetadata] = 'unfinished' satisfies FailureReason;
  return trailers;
}

function codeOf({ fault, code }: StatusError, path: string): ErrorCode {
  switch (fault) {
    case 'unfinished':
      // The handler was still running, so a write may yet be applied.
      return isReadOnlyCall(path) ? 'timeout' : 'unknown-outcome';
    case undefined:
      return codesByStatus.get(code ?? 0) ?? 'internal';
    default:
      return codesByFault[fault];
  }
}

/** Maps each gRPC status to its first error code, for the health and reflection handlers, which set only a status. */
const codesByStatus: ReadonlyMap<number, ErrorCode> = new Map(
  // Reversed, because the last entry for a key wins in a `Map`.
  (Object.keys(errorTable) as ErrorCode[]).reverse().map((code) => [errorTable[code].grpc, code] as const),
);
