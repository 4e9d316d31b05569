import type { Socket } from 'node:net';
import { endWith, type Logger, RepeatFilter, settingName, systemClock } from '#base';
import { http1, http2, preface, type Route, resp } from '#mux';
import { peerPreface } from '../cluster/peers/handshake.ts';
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

/** Each kind of plaintext client of a TLS port, with its remedy. Only HTTP and Redis clients can read a reply. */
const plaintextClients = [
  { name: 'peer', matcher: preface(peerPreface), remedy: 'give all nodes the same TLS settings', reply: () => '' },
  { name: 'gRPC client', matcher: http2, remedy: 'enable TLS in the client', reply: () => '' },
  {
    name: 'HTTP client',
    matcher: http1,
    remedy: 'use https://',
    reply: (text: string) => formatErrorResponse(400, 'bad-argument', text),
  },
  { name: 'Redis client', matcher: resp, remedy: 'use rediss://', reply: (text: string) => `-ERR ${text}\r\n` },
];

/** Returns the routes that reject plaintext on a TLS port. Each logs a warning at a limited rate. */
export function plaintextRoutes(logger: Logger): Route[] {
  const warnings = new RepeatFilter(systemClock);
  return plaintextClients.map(({ name, matcher, remedy, reply }) => ({
    name: 'plaintext',
    matcher,
    accept(socket) {
      const text = `this port requires TLS; ${remedy}`;
      if (warnings.tryRecord(name))
        logger.warn({ from: socket.remoteAddress, port: socket.localPort }, `rejected a plaintext ${name}: ${text}`);
      socket.on('error', () => socket.destroy());
      socket.end(reply(text));
      socket.destroySoon();
    },
  }));
}
