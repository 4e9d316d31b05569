import type { Socket } from 'node:net';
import { endWith, type Logger, settingAdvice, settingName } from '#base';
import { preface, type Route } from '#mux';
import { formatErrorResponse } from './http/responses.ts';

/* Tells the client of a disabled protocol, in that protocol, which flag enables it. */

/** Recognizes a Redis client by its first byte, because Redis clients send each command as a RESP array. */
export const respArray: Route['matcher'] = preface(Buffer.from('*'));

/** Maximum number of error replies per Redis connection. */
const maxReplies = 16;
/** Time after which a rejected connection is closed. */
const maxOpenMs = 3_000;

/**
 * Tells a Redis client that the protocol is disabled, and closes the connection soon. Several commands get the error,
 * because clients ignore errors from their handshake commands, such as `CLIENT SETINFO`.
 */
export function refuseResp(socket: Socket): void {
  const error = '-ERR this node does not serve Redis clients; start it with --resp\r\n';
  let repliesLeft = maxReplies;
  closeSoon(socket);
  socket.on('end', () => socket.end());
  socket.on('data', (chunk: Buffer) => {
    // Estimate the number of commands by counting the lines that start a RESP array.
    const count = Math.min(repliesLeft, chunk.toString('latin1').match(/^\*/gm)?.length ?? 0);
    repliesLeft -= count;
    if (count > 0) socket.write(error.repeat(count));
  });
  socket.resume();
}

export function refuseHttp(socket: Socket): void {
  socket.on('error', () => socket.destroy());
  endWith(
    socket,
    formatErrorResponse(501, 'unsupported', `this node does not serve HTTP; start it with ${settingName('http')}`),
  );
}

export function refuseGrpc(socket: Socket, logger: Logger): void {
  closeSoon(socket);
  const advice = settingAdvice('grpc', (name) => `; start it with ${name}`);
  // Import on demand, so that a node without gRPC does not load it at startup.
  import('./grpc/no-grpc.ts')
    .then(({ failAllCalls }) => {
      if (!socket.destroyed) failAllCalls(socket, `this node does not serve gRPC${advice}`);
    })
    .catch((error: unknown) => logger.debug({ err: error }, 'failed to tell a client that gRPC is disabled'));
}

function closeSoon(socket: Socket): void {
  const timer = setTimeout(() => socket.destroy(), maxOpenMs).unref();
  socket.once('close', () => clearTimeout(timer));
  socket.on('error', () => socket.destroy());
}
