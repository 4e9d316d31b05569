import type { HeaderList } from '../core/header-decoder.ts';
import { CallMetadata } from '../metadata.ts';
import { percentDecode, Status } from '../status.ts';

/** A response that has no gRPC status. */
export interface HttpResponseHead {
  readonly status: number;
  readonly contentType: string | undefined;
}

/** Describes why a client call failed. */
export interface CallFailure {
  /** The gRPC status. */
  readonly code: number;
  readonly details: string;
  /** The trailers. */
  readonly metadata?: { get(name: string): readonly unknown[] } | undefined;
  /** True only if the call was never sent. */
  readonly isUnprocessed?: boolean | undefined;
  /**
   * The peer has refused the stream, with REFUSED_STREAM or GOAWAY. Despite RFC 9113 §8.7, the call may have been
   * processed: HAProxy also refuses requests that it has already forwarded.
   */
  readonly isRefused?: boolean | undefined;
  /** Set if the response had no gRPC status. It may come from a proxy or a web server. */
  readonly http?: HttpResponseHead | undefined;
}

export class CallError extends Error implements CallFailure {
  override readonly name = 'CallError';
  readonly code: number;
  readonly details: string;
  readonly metadata: CallMetadata;
  readonly isUnprocessed: boolean;
  readonly isRefused: boolean;
  readonly http: HttpResponseHead | undefined;

  constructor(
    code: number,
    details: string,
    options: Pick<CallFailure, 'isUnprocessed' | 'isRefused' | 'http'> & { readonly trailers?: HeaderList } = {},
  ) {
    super(`gRPC status ${code}: ${details}`);
    this.code = code;
    this.details = details;
    this.metadata = new CallMetadata(options.trailers ?? []);
    this.isUnprocessed = options.isUnprocessed ?? false;
    this.isRefused = options.isRefused ?? false;
    this.http = options.http;
  }
}

/** Returns the first value of a header. `headers` alternates between names and values. */
export function headerValue(headers: HeaderList, name: string): string | undefined {
  for (let i = 0; i < headers.length; i += 2) if (headers[i] === name) return headers[i + 1];
  return undefined;
}

/** Creates the error for trailers with a non-OK `grpc-status`. */
export function statusError(status: string, trailers: HeaderList): CallError {
  // gRPC defines the error codes 1 to 16.
  const code = /^([1-9]|1[0-6])$/.test(status) ? Number(status) : Status.unknown;
  return new CallError(code, percentDecode(headerValue(trailers, 'grpc-message') ?? ''), { trailers });
}

/** From gRPC's "HTTP to gRPC Status Code Mapping". */
const httpStatuses: Readonly<Record<number, number>> = {
  400: Status.internal,
  401: Status.unauthenticated,
  403: Status.permissionDenied,
  404: Status.unimplemented,
  429: Status.unavailable,
  502: Status.unavailable,
  503: Status.unavailable,
  504: Status.unavailable,
};

/** Creates the error for a response that has no `grpc-status`. */
export function httpError(http: HttpResponseHead): CallError {
  const details = `the response has the HTTP status ${http.status} and no gRPC status`;
  return new CallError(httpStatuses[http.status] ?? Status.unknown, details, { http });
}
