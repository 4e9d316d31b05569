import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

/*
 * Closing a connection with unread client data makes the OS reset it, and the client may then lose the response
 * (RFC 9112 §9.6). To avoid this, the server reads and discards input for a limited time after responding.
 */

/** Maximum number of input bytes to discard before closing the connection. */
export const maxDroppedBytes: number = 16 * 1_048_576;

/** The connection is closed if the client sends nothing for this long, in milliseconds. */
export const lingerMs = 5_000;

/**
 * Sends `text` and closes a connection whose input is no longer being parsed. Discards up to `maxBytes` of further
 * input.
 */
export function endWith(socket: Duplex, text: string, maxBytes: number = maxDroppedBytes): void {
  socket.removeAllListeners('data');
  let droppedBytes = 0;
  socket.on('data', (part: Buffer) => {
    droppedBytes += part.length;
    if (droppedBytes > maxBytes) socket.destroy();
  });
  socket.once('end', () => (socket as Socket).destroySoon());
  socket.on('error', () => socket.destroy());
  (socket as Socket).setTimeout(lingerMs, () => socket.destroy());
  socket.end(text);
  socket.resume();
}
