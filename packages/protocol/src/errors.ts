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
  /** A key, value, option or body that is always invalid. */
  'bad-argument': { grpc: 3, http: 400, resp: 'ERR' },
  unauthenticated: { grpc: 16, http: 401, resp: 'NOAUTH' },
  /** The client is known but has no permission. Also used for cross-origin writes of a browser. */
  forbidden: { grpc: 7, http: 403, resp: 'NOPERM' },
  'not-found': { grpc: 5, http: 404, resp: 'ERR' },
  /**
   * HTTP: the request did not arrive completely in time. gRPC: the deadline passed before a leader accepted the write.
   * Nothing was done.
   */
  timeout: { grpc: 4, http: 408, resp: 'ERR' },
  'method-not-allowed': { grpc: 12, http: 405, resp: 'ERR' },
  'precondition-failed': { grpc: 9, http: 412, resp: 'ERR' },
  /** The key has a value of another type, for example a list. Nothing was done. */
  'wrong-type': { grpc: 9, http: 409, resp: 'WRONGTYPE' },
  'too-large': { grpc: 3, http: 413, resp: 'ERR' },
  /** Another request had the same Idempotency-Key. Nothing was done. */
  'key-reused': { grpc: 9, http: 422, resp: 'ERR' },
  /** A limited queue is full. Nothing was done, so the client can try again later. */
  busy: { grpc: 8, http: 429, resp: 'BUSY' },
  /**
   * All clients together send more than the memory of this node can hold. Nothing was done. Another node may have
   * space.
   */
  overloaded: { grpc: 8, http: 503, resp: 'BUSY' },
  internal: { grpc: 13, http: 500, resp: 'ERR' },
  /** There was no leader in time. Nothing was done. */
  'no-leader': { grpc: 14, http: 503, resp: 'CLUSTERDOWN' },
  /** This node does not have the data of the cluster yet. Nothing was done. Other nodes have it. */
  'not-ready': { grpc: 14, http: 503, resp: 'LOADING' },
  /** Only the leader can do this. Nothing was done. The message names the leader. */
  'not-leader': { grpc: 14, http: 503, resp: 'CLUSTERDOWN' },
  /** This node is stopping. Nothing was done. */
  stopping: { grpc: 14, http: 503, resp: 'LOADING' },
  /** The write may have been applied. Read the key before writing again. */
  'unknown-outcome': { grpc: 4, http: 504, resp: 'UNKNOWN' },
  /** The session of the write has expired. It was not applied now, but may have been applied before. */
  'session-expired': { grpc: 10, http: 504, resp: 'UNKNOWN' },
  /** The write's predecessor was not processed first. Retrying with the same sequence number has no effect. */
  'out-of-order': { grpc: 10, http: 409, resp: 'ERR' },
  /** The cache is full, and its policy evicts nothing more. */
  full: { grpc: 8, http: 507, resp: 'OOM' },
  'disk-full': { grpc: 8, http: 507, resp: 'MISCONF' },
  /** A member of the cluster runs a version without this feature. Nothing was done. */
  unsupported: { grpc: 12, http: 501, resp: 'ERR' },
};

/** Whether a write may have been applied after an error with this code. */
export function isUnknownOutcome(code: ErrorCode): boolean {
  return code === 'unknown-outcome' || code === 'session-expired';
}

interface DcacheErrorOptions extends ErrorOptions {
  /** Replaces the status of the table, for errors with a more specific one in HTTP. */
  readonly httpStatus?: number;
  /** Suppresses the unknown-outcome suffix, for a message that already includes it, such as a quoted `DcacheError`. */
  readonly statesOutcome?: boolean;
}

/** The error class of the whole server. The message says what happened, where, and what is allowed. */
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

/** Trailing metadata of a failed gRPC call with the error code, which is more specific than the gRPC status. */
export const errorMetadata = 'dcache-error';

/** The trailing metadata key for a `FailureReason`. Servers up to 0.7.0 do not send it. */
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
 * The entry is certainly not in the log, so it can be sent again, to this leader or the next one. No client sees this
 * error.
 */
export class NotAppendedError extends Error {
  override readonly name = 'NotAppendedError';
}
