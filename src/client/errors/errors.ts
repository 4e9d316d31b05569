import { shareAcrossCopies } from '#base';
import { type CallFailure, Status } from '#grpc/client';
import {
  type ErrorCode,
  errorMetadata,
  errorTable,
  type FailureReason,
  isUnknownOutcome,
  reasonMetadata,
} from '#protocol';
import { type ClientErrorReason, type ConnectFault, grpcDisabled, notGrpc } from './connect-fault.ts';

/**
 * Client error codes. `unknown-outcome` is the only error after which a write may have been applied. `timeout` and
 * `internal` occur only for reads. The README describes each code.
 */
export type ClientErrorCode =
  | 'unavailable'
  | 'unknown-outcome'
  | 'timeout'
  | 'aborted'
  | 'closed'
  | 'busy'
  | 'bad-argument'
  | 'too-large'
  | 'not-found'
  | 'precondition-failed'
  | 'unauthenticated'
  | 'forbidden'
  | 'full'
  | 'disk-full'
  | 'not-leader'
  | 'unsupported'
  | 'internal';

/** The error for a failed request. A missing key is not an error: the call returns `undefined` or `false` instead. */
export class ClientError extends Error {
  static {
    shareAcrossCopies(ClientError, 'ClientError');
  }

  override readonly name = 'ClientError';
  readonly code: ClientErrorCode;
  /** Why the request received no response, if known. */
  readonly reason: ClientErrorReason | undefined;

  constructor(
    code: ClientErrorCode,
    message: string,
    options: ErrorOptions & { readonly reason?: ClientErrorReason | undefined } = {},
  ) {
    super(message, 'cause' in options ? { cause: options.cause } : {});
    this.code = code;
    this.reason = options.reason;
  }
}

/**
 * Describes a failed attempt. `kind` determines whether it can be retried:
 * - `final`: the server rejected the call, and retrying would not help
 * - `undone`: the call was definitely not applied, so another server can be tried
 * - `unknown`: the call may have been applied
 * - `session-expired`: the write's session no longer exists
 */
export interface Failure {
  readonly kind: 'final' | 'undone' | 'unknown' | 'session-expired';
  readonly error: ClientError;
  /** Whether the server is unreachable or unresponsive, and should be avoided for a while. */
  readonly isLinkDown: boolean;
  /** Whether the status may come from something other than dcache, such as a proxy that may have forwarded the call. */
  readonly isForeign?: boolean;
  /** Whether the attempt failed to connect. */
  readonly isUnreached?: boolean;
  /** Why the connection failed, if known. */
  readonly fault?: ConnectFault | undefined;
  /** Set if the server's message already states the outcome, so that the client does not repeat it. */
  readonly stated?: 'undone' | 'unknown' | undefined;
}

/** The gRPC layer of a server sends these failures without a dcache error code, so only their messages identify them. */
const transportMessages = {
  tooLarge: /^a message above/,
  noMethod: /^there is no method /,
};

const codesByStatus: Partial<Record<number, ClientErrorCode>> = {
  [Status.notFound]: 'not-found',
  [Status.invalidArgument]: 'bad-argument',
  [Status.failedPrecondition]: 'precondition-failed',
  [Status.resourceExhausted]: 'busy',
  [Status.unauthenticated]: 'unauthenticated',
  [Status.permissionDenied]: 'forbidden',
};

/** Classifies the gRPC error from a call to `address`. */
export function toFailure(error: CallFailure, address: string): Failure {
  if (error.metadata?.get(reasonMetadata)[0] === ('grpc-disabled' satisfies FailureReason))
    return connectionFailure(address, error, grpcDisabled(error.details));
  const serverCode = error.metadata?.get(errorMetadata)[0];
  if (typeof serverCode === 'string' && Object.hasOwn(errorTable, serverCode))
    return fromServer(serverCode as ErrorCode, error, address);
  const { details, isUnprocessed } = error;
  const protocolFault = error.http && nonGrpcFault(error.http);
  if (protocolFault) return connectionFailure(address, error, protocolFault, 'unknown');
  const fail = (
    kind: Failure['kind'],
    code: ClientErrorCode,
    { isLinkDown = false, message = details } = {},
  ): Failure => ({
    kind,
    isLinkDown,
    isForeign: kind === 'final' && !transportMessages.noMethod.test(details),
    error: new ClientError(code, `${address}: ${message}`, { cause: error }),
  });
  switch (error.code) {
    case Status.unavailable:
      // Even a healthy server or proxy refuses calls while it recycles a connection, so a refusal does not mark it as
      // down. Unless the call is known to be unprocessed, a proxy may already have forwarded it.
      return isUnprocessed
        ? fail('undone', 'unavailable')
        : fail('unknown', 'unavailable', { isLinkDown: !error.isRefused });
    case Status.deadlineExceeded:
      return fail(isUnprocessed ? 'undone' : 'unknown', 'timeout', {
        isLinkDown: true,
        message: 'the request timed out',
      });
    case Status.cancelled:
    case Status.unknown:
    case Status.internal:
    case Status.dataLoss:
      return fail('unknown', 'internal');
    case Status.resourceExhausted:
      if (transportMessages.tooLarge.test(details)) return tooLarge(error, address);
      // dcache does not use this wording, so the limit must come from a proxy with another gRPC implementation.
      if (/larger than max/.test(details)) return { ...tooLarge(error, address), isForeign: true };
      return fail('final', 'busy');
    case Status.unimplemented:
      return fail('final', 'unsupported', {
        message: transportMessages.noMethod.test(details) ? describeUnknownMethod(details) : details,
      });
    default:
      return fail('final', codesByStatus[error.code] ?? 'internal');
  }
}

/**
 * Reclassifies the failure of a batch. A proxy may reject a batch for its method or size although it would accept the
 * individual calls. Such a batch had no effect.
 */
export function toBatchFailure(failure: Failure, address: string): Failure {
  const { error } = failure;
  if (isTransportLimit(error)) return tooLarge(error.cause as CallFailure, address);
  return error.code === 'unsupported' ? { ...failure, isForeign: false } : failure;
}

/** Whether a server or proxy rejected the request as too large before decoding it. */
export function isTransportLimit(error: ClientError): boolean {
  const cause = error.cause as CallFailure | undefined;
  return cause?.http?.status === 413 || (error.code === 'too-large' && cause?.code === Status.resourceExhausted);
}

/** Converts the error of one call in a batch. */
export function batchedError({ code, message }: { code: string; message: string }, address: string): ClientError {
  const errorCode = Object.hasOwn(errorTable, code) ? (code as ErrorCode) : 'internal';
  return fromServer(errorCode, { code: errorTable[errorCode].grpc, details: message }, address).error;
}

/** Explains the error for an unknown method: the server is older than this client. */
function describeUnknownMethod(details: string): string {
  const name = /\/dcache\.v1\.\w+\/(\w+)/.exec(details)?.[1];
  if (name === undefined) return details;
  return `this server does not support ${name} because it runs an earlier version; upgrade every node in the cluster, then try again`;
}

/** Detects an HTTP/2 server without gRPC, by a status that gRPC servers never send, or by an ordinary web page. */
function nonGrpcFault({ status }: NonNullable<CallFailure['http']>): ConnectFault | undefined {
  // 408 and 429 mean "try again later". They come from a proxy and concern a server behind it.
  if (status >= 300 && status < 500 && status !== 408 && status !== 429)
    return { ...notGrpc, text: `returned HTTP status ${status} and does not speak gRPC` };
  return status === 200 ? notGrpc : undefined;
}

/** Builds the failure for a connection error. By default, `kind` states that nothing was sent. */
export function connectionFailure(
  address: string,
  cause: unknown,
  fault: ConnectFault,
  kind: Failure['kind'] = 'undone',
): Failure {
  const message = `${address} ${fault.text}`;
  const error = new ClientError('unavailable', message, { cause, reason: fault.reason });
  return { kind, isLinkDown: true, isUnreached: true, fault, error };
}

/**
 * Extracts the details that the server reports in addition to the error code: whether the cluster has no leader, and
 * which outcome the message already states.
 */
function serverDetailsOf(
  code: ErrorCode,
  { metadata }: CallFailure,
): { readonly isLeaderless: boolean; readonly stated?: Failure['stated'] } {
  const reason = metadata?.get(reasonMetadata)[0] as FailureReason | undefined;
  if (isUnknownOutcome(code)) return { isLeaderless: false, stated: reason ? 'unknown' : undefined };
  if (code !== 'timeout') return { isLeaderless: code === 'no-leader' };
  // This attempt has timed out, possibly because there is no leader.
  const isLeaderless = reason === 'no-leader';
  const isUndone = isLeaderless || reason === 'too-late';
  return { isLeaderless, stated: isUndone ? 'undone' : undefined };
}

/** Classifies an error that carries a dcache error code. */
function fromServer(code: ErrorCode, error: CallFailure, address: string): Failure {
  const { isLeaderless, stated } = serverDetailsOf(code, error);
  const fail = (kind: Failure['kind'], clientCode: ClientErrorCode): Failure => ({
    kind,
    stated,
    // A server that is shutting down may be back soon. Keep its connection, but try other servers first.
    isLinkDown: code === 'stopping',
    error: new ClientError(clientCode, isSameOnAllServers(code) ? error.details : `${address}: ${error.details}`, {
      cause: error,
      reason: isLeaderless ? 'no-leader' : undefined,
    }),
  });
  if (code === 'not-leader') return fail('undone', 'not-leader');
  if (code === 'timeout') return fail('undone', isLeaderless ? 'unavailable' : 'timeout');
  if (code === 'no-leader' || code === 'not-ready' || code === 'stopping') return fail('undone', 'unavailable');
  if (code === 'unknown-outcome') return fail('unknown', 'unknown-outcome');
  if (code === 'session-expired') return fail('session-expired', 'unknown-outcome');
  if (code === 'out-of-order') return fail('final', 'unavailable');
  // A Redis client may have stored a non-string value under this key.
  if (code === 'wrong-type') return fail('final', 'precondition-failed');
  // Only HTTP has idempotency keys.
  if (code === 'key-reused') return fail('final', 'bad-argument');
  if (code === 'method-not-allowed')
    return {
      ...fail('final', 'unsupported'),
      error: unsupported(describeUnknownMethod(error.details), error, address),
    };
  if (code === 'overloaded') return fail('final', 'busy');
  // A message far above the size limit is rejected before it is read, and has a different gRPC status.
  if (code === 'too-large' && error.code === Status.resourceExhausted) return tooLarge(error, address);
  return fail('final', code);
}

function unsupported(message: string, cause: CallFailure, address: string): ClientError {
  return new ClientError('unsupported', `${address}: ${message}`, { cause });
}

function tooLarge(cause: CallFailure, address: string): Failure {
  const message = `${address}: the request is too large: ${cause.details} (--max-value-bytes)`;
  return { kind: 'final', isLinkDown: false, error: new ClientError('too-large', message, { cause }) };
}

/** Whether every server would return this error, in which case the message omits the server's address. */
function isSameOnAllServers(code: ErrorCode): boolean {
  return ['bad-argument', 'not-found', 'precondition-failed', 'wrong-type', 'too-large', 'key-reused', 'full'].includes(
    code,
  );
}
