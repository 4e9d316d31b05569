import type { Socket } from 'node:net';
import { preface, type Route } from '@dcache/mux';

/** Redis clients send each command as an array. */
export const respArray: Route['matcher'] = preface(Buffer.from('*'));

const maxReplies = 16;
const maxOpenMs = 3_000;

/**
 * Tells a Redis client that the protocol is disabled, and closes the connection soon. Several commands get the error,
 * because clients ignore the errors of their first ones, such as `CLIENT SETINFO`.
 */
export function refuseResp(socket: Socket): void {
  const error = '-ERR this node does not serve Redis clients; start it with --resp\r\n';
  const timer = setTimeout(() => socket.destroy(), maxOpenMs).unref();
  let repliesLeft = maxReplies;
  socket.once('close', () => clearTimeout(timer));
  socket.on('error', () => socket.destroy());
  socket.on('end', () => socket.end());
  socket.on('data', (chunk: Buffer) => {
    const count = Math.min(repliesLeft, chunk.toString('latin1').match(/^\*/gm)?.length ?? 0);
    repliesLeft -= count;
    if (count > 0) socket.write(error.repeat(count));
  });
  socket.resume();
}
