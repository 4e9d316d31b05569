import type { Socket } from 'node:net';
import { endWith, settingName } from '#base';
import { http1 } from '#mux';
import { formatErrorResponse } from './http/responses.ts';

/** Whether a client connected to 127.0.0.1 or ::1. An IPv6 socket reports 127.0.0.1 as `::ffff:127.0.0.1`. */
export function isFromThisMachine({ localAddress = '' }: Socket): boolean {
  return ['127.0.0.1', '::ffff:127.0.0.1', '::1'].includes(localAddress);
}

/**
 * Tells a client that TLS is required, and closes the connection. Replies in HTTP or RESP, depending on the client's
 * first bytes.
 */
export function refusePlain(socket: Socket): void {
  const rule = `this node requires TLS for remote clients (${settingName('tls-only')}); connect to its client port with`;
  const isHttp = http1((socket.read() as Buffer | null) ?? new Uint8Array()) === 'yes';
  socket.on('error', () => socket.destroy());
  endWith(socket, isHttp ? formatErrorResponse(400, 'bad-argument', `${rule} https://`) : `-ERR ${rule} rediss://\r\n`);
}
