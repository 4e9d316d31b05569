/**
 * The equivalents of an error code: a gRPC status code, an HTTP status (RFC 9110; 507 is from RFC 4918 and 429 from RFC
 * 6585), and the first word of a Redis error.
 */
export interface ErrorRow {
  readonly grpc: number;
  readonly http: number;
  readonly resp: string;
}

export type ErrorCode =
  | 'bad-argument'
  | 'unauthenticated'
  | 'forbidden'
  | 'not-found'
  | 'timeout'
  | 'method-not-allowed'
  | 'precondition-failed'
  | 'wrong-type'
  | 'too-large'
  | 'key-reused'
  | 'busy'
  | 'overloaded'
  | 'internal'
  | 'no-leader'
  | 'not-ready'
  | 'not-leader'
  | 'stopping'
  | 'unknown-outcome'
  | 'session-expired'
  | 'out-of-order'
  | 'full'
  | 'disk-full'
  | 'unsupported';

/** Maps every error code to its equivalent in each protocol. */
export const errorTable: Readonly<Record<ErrorCode, ErrorRow>> = {
  /** A key, value, option or body is invalid, regardless of the cache's state. */
  'bad-argument': { grpc: 3, http: 400, resp: 'ERR' },
  unauthenticated: { grpc: 16, http: 401, resp: 'NOAUTH' },
  /** The client is authenticated but not authorized. Also used for cross-origin writes from a browser. */
  forbidden: { grpc: 7, http: 403, resp: 'NOPERM' },
  'not-found': { grpc: 5, http: 404, resp: 'ERR' },
  /**
   * HTTP: the request did not arrive completely in time. gRPC: the deadline passed before a leader accepted the write.
   * Nothing was done.
   */
  timeout: { grpc: 4, http: 408, resp: 'ERR' },
  'method-not-allowed': { grpc: 12, http: 405, resp: 'ERR' },
  'precondition-failed': { grpc: 9, http: 412, resp: 'ERR' },
  /** The key holds a value of a different type, such as a list. Nothing was done. */
  'wrong-type': { grpc: 9, http: 409, resp: 'WRONGTYPE' },
  'too-large': { grpc: 3, http: 413, resp: 'ERR' },
  /** The `Idempotency-Key` was already used for a different request. Nothing was done. */
  'key-reused': { grpc: 9, http: 422, resp: 'ERR' },
  /** A bounded queue is full. Nothing was done, so the client can retry later. */
  busy: { grpc: 8, http: 429, resp: 'BUSY' },
  /**
   * The combined requests of all clients exceed this node's memory. Nothing was done. Another node may have capacity.
   */
  overloaded: { grpc: 8, http: 503, resp: 'BUSY' },
  internal: { grpc: 13, http: 500, resp: 'ERR' },
  /** No leader became available before the timeout. Nothing was done. */
  'no-leader': { grpc: 14, http: 503, resp: 'CLUSTERDOWN' },
  /** This node does not have the cluster's data yet, but other nodes do. Nothing was done. */
  'not-ready': { grpc: 14, http: 503, resp: 'LOADING' },
  /** Only the leader can do this. Nothing was done. The message names the leader. */
  'not-leader': { grpc: 14, http: 503, resp: 'CLUSTERDOWN' },
  /** This node is stopping. Nothing was done. */
  stopping: { grpc: 14, http: 503, resp: 'LOADING' },
  /** The write may have been applied. Read the key before writing again. */
  'unknown-outcome': { grpc: 4, http: 504, resp: 'UNKNOWN' },
  /** The write's session has expired. This attempt had no effect, but an earlier attempt may have been applied. */
  'session-expired': { grpc: 10, http: 504, resp: 'UNKNOWN' },
  /** The write's predecessor was not processed first. Retrying with the same sequence number has no effect. */
  'out-of-order': { grpc: 10, http: 409, resp: 'ERR' },
  /** The cache is full, and its policy cannot evict any more entries. */
  full: { grpc: 8, http: 507, resp: 'OOM' },
  'disk-full': { grpc: 8, http: 507, resp: 'MISCONF' },
  /** A cluster member is running a version that does not support this feature. Nothing was done. */
  unsupported: { grpc: 12, http: 501, resp: 'ERR' },
};

/** Whether a write may have been applied after an error with this code. */
export function isUnknownOutcome(code: ErrorCode): boolean {
  return code === 'unknown-outcome' || code === 'session-expired';
}

interface DcacheErrorOptions extends ErrorOptions {
  /** Overrides the status from `errorTable` if HTTP has a more specific one. */
  readonly httpStatus?: number;
  /** Suppresses the unknown-outcome suffix, for a message that already includes it, such as a quoted `DcacheError`. */
  readonly statesOutcome?: boolean;
}

/** The error class used throughout the server. The message says what happened, where, and what is allowed. */
export class DcacheError extends Error {
  override readonly name = 'DcacheError';
  readonly code: ErrorCode;

  readonly #httpStatus: number | undefined;

  constructor(code: ErrorCode, message: string, options?: DcacheErrorOptions) {
    // Always state an unknown outcome in the message. A client that mistook it for a rejection would write twice.
    const needsOutcomeNote = isUnknownOutcome(code) && !options?.statesOutcome;
    super(needsOutcomeNote ? `${message}; the write may or may not have been applied` : message, options);
    this.code = code;
    this.#httpStatus = options?.httpStatus;
  }

  get httpStatus(): number {
    return this.#httpStatus ?? errorTable[this.code].http;
  }

  get grpcStatus(): number {
    return errorTable[this.code].grpc;
  }
}

/** The trailing metadata key for a failed gRPC call's error code, which is more specific than the gRPC status. */
export const errorMetadata = 'dcache-error';

/** The trailing metadata key for a `FailureReason`. */
export const reasonMetadata = 'dcache-reason';

/**
 * Why a gRPC call failed:
 * - `no-leader`: no leader accepted the call in time. The message says that nothing was done.
 * - `too-late`: the deadline passed before the call started. The message says that nothing was done.
 * - `unfinished`: the call started but has no result.
 * - `grpc-disabled`: this node serves only other protocols. Used with the code `not-ready`.
 */
export type FailureReason = 'no-leader' | 'too-late' | 'unfinished' | 'grpc-disabled';

/** Converts any thrown value to a `DcacheError`, with the code `internal` by default. */
export function toDcacheError(error: unknown): DcacheError {
  if (error instanceof DcacheError) return error;
  return new DcacheError('internal', error instanceof Error ? error.message : String(error), { cause: error });
}

/**
 * Indicates that an entry was definitely not appended to the log, so it can safely be resent to this leader or the
 * next. Clients never see this error.
 */
export class NotAppendedError extends Error {
  override readonly name = 'NotAppendedError';
}
