import type { Socket } from 'node:net';
import { GrpcServer, Status } from '#grpc';
import { type ErrorCode, errorMetadata, type FailureReason, reasonMetadata } from '#protocol';

const trailers = {
  [errorMetadata]: 'not-ready' satisfies ErrorCode,
  [reasonMetadata]: 'grpc-disabled' satisfies FailureReason,
};

/**
 * Fails each call on this connection with the message `details`. The status is UNAVAILABLE, so that the client tries
 * another node, which may serve gRPC.
 */
export function failAllCalls(socket: Socket, details: string): void {
  const metadata = { getMap: () => trailers };
  const server = new GrpcServer({
    maxHeldBytes: 65_536,
    otherwise: (_, call) => call.finish({ code: Status.unavailable, details, metadata }),
  });
  socket.once('close', () => server.close(0));
  server.accept(socket);
}
