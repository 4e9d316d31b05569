import type { IncomingMessage, ServerResponse } from 'node:http';
import { lingerMs, maxDroppedBytes } from '#base';

/** Many clients read nothing until they have sent their whole body. One of up to this size is received to its end. */
const maxRejectedBodyBytes = 256 * 1_048_576;

/**
 * Responds before the request body has arrived, then discards the body. The response ends only after that, because
 * closing a socket with unread input resets the connection, and the client could lose the response.
 */
export function respondEarly(
  request: IncomingMessage,
  response: ServerResponse,
  body: string | Uint8Array | undefined,
): void {
  if (body === undefined || body.length === 0) response.flushHeaders();
  else response.write(body);
  const isHopeless = Number(request.headers['content-length']) > maxRejectedBodyBytes;
  const maxBytes = isHopeless ? maxDroppedBytes : maxRejectedBodyBytes;
  let droppedBytes = 0;
  request.on('data', (part: Buffer) => {
    droppedBytes += part.length;
    if (droppedBytes > maxBytes) request.destroy();
  });
  const finish = (): void => void response.end();
  // After a half-close, no more data will arrive, regardless of Content-Length.
  if (request.socket.readableEnded) return finish();
  request.once('end', finish);
  request.socket.once('end', finish);
  request.socket.setTimeout(lingerMs);
  request.resume();
}
