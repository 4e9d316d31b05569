/** The response of a call on the wire: headers, messages and the status (gRPC over HTTP/2, "Responses"). */
import type { CallHost, StreamOwner } from './call-host.ts';
import type { FixedHeader } from './core/header-encoder.ts';
import type { Stream, Trailers } from './core/stream.ts';

const okStatus: FixedHeader = { name: 'grpc-status', value: '0' };

const okTrailers: Trailers = { fixed: [okStatus], others: [] };

/** A scratch buffer for the message prefix: a compression flag, which stays 0, and the 32-bit length. */
const prefix = new Uint8Array(5);

/** Sends a message, preceded by the response headers if `isFirst` is set. Returns false if the sender should wait. */
export function sendMessage(host: CallHost, stream: Stream<StreamOwner>, message: Buffer, isFirst: boolean): boolean {
  if (isFirst) host.connection.respond(stream, 200, host.sharedHeaders.forGrpc(), [], /* isEnd */ false);
  const { length } = message;
  prefix[1] = length >>> 24;
  prefix[2] = length >>> 16;
  prefix[3] = length >>> 8;
  prefix[4] = length;
  return host.connection.sendPrefixed(stream, prefix, message);
}

/** Ends the response. `failure` holds an error's headers. If no message was sent, this is a trailers-only response. */
export function sendStatus(
  { connection, sharedHeaders }: CallHost,
  stream: Stream<StreamOwner>,
  failure: readonly string[] | undefined,
  hasMessage: boolean,
): void {
  const grpc = sharedHeaders.forGrpc();
  if (hasMessage) connection.end(stream, failure ? { fixed: [], others: failure } : okTrailers);
  else connection.respond(stream, 200, failure ? grpc : [...grpc, okStatus], failure ?? [], /* isEnd */ true);
}
