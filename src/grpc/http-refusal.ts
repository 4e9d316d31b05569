import type { CallHost, StreamOwner } from './call-host.ts';
import type { Stream } from './core/stream.ts';
import { Status, type StatusError } from './status.ts';

/** The response to a request that is not a gRPC call (gRPC over HTTP/2, "Requests"). */
export interface HttpResponse {
  readonly status: number;
  /** Whether the request's method is HEAD, whose response has no body. */
  readonly isHead: boolean;
  readonly error: StatusError;
  /** Additional headers: alternating names and values. */
  readonly headers: readonly string[];
}

export function wrongMethod(method: string): HttpResponse {
  return {
    status: 405,
    isHead: method === 'HEAD',
    error: {
      code: Status.unimplemented,
      fault: 'no-method',
      details: `${method.slice(0, 40)} is not supported over HTTP/2, which this server uses only for gRPC; use POST`,
    },
    headers: ['allow', 'POST'],
  };
}

export function wrongContentType(type: string): HttpResponse {
  return {
    status: 415,
    isHead: false,
    error: {
      code: Status.unimplemented,
      fault: 'bad-request',
      details: `the content-type is ${JSON.stringify(type.slice(0, 40))}; this server uses HTTP/2 only for gRPC, with application/grpc`,
    },
    headers: [],
  };
}

/** How much of the request body is read and discarded before the response is sent anyway. */
const maxDroppedBytes = 16 * 1_048_576;

/**
 * Rejects a non-gRPC request. It first waits for the end of the request, which may still turn out to be malformed, but
 * responds early if the body exceeds `maxDroppedBytes`.
 */
export class HttpRefusal implements StreamOwner {
  readonly #host: CallHost;
  readonly #stream: Stream<StreamOwner>;
  readonly #response: HttpResponse;
  #droppedBytes = 0;

  constructor(host: CallHost, stream: Stream<StreamOwner>, response: HttpResponse) {
    this.#host = host;
    this.#stream = stream;
    this.#response = response;
  }

  onData(_bytes: Uint8Array, start: number, end: number, isEnd: boolean): void {
    const { connection, sharedHeaders } = this.#host;
    this.#droppedBytes += end - start;
    connection.consume(this.#stream, end - start);
    if (!isEnd && this.#droppedBytes <= maxDroppedBytes) return;
    const { status, isHead, error, headers } = this.#response;
    const body = Buffer.from(`${error.details}\n`);
    const extraHeaders = [
      'content-type',
      'text/plain; charset=utf-8',
      'content-length',
      String(body.length),
      ...headers,
      ...this.#host.httpErrorHeaders(error),
    ];
    connection.respond(this.#stream, status, sharedHeaders.forHttp(), extraHeaders, isHead);
    if (isHead) return;
    connection.send(this.#stream, body);
    connection.end(this.#stream);
  }

  cancel(): void {}

  drained(): void {}
}
