import type { Socket } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { deriveCertificate, deriveRoot } from '../../config/security/derived-certificate.ts';
import type { PeerKeys } from './peer-proof.ts';

/** The name in the certificates of all nodes. It is never resolved. */
const peerName = 'peer.dcache.invalid';

/**
 * Starts mutual TLS 1.3 after the plaintext handshake (docs/design/protocols.md#tls-from-the-secret). A node presents
 * the certificate derived from its first key and trusts the roots of all its keys, so keys can be rotated in the same
 * way as for gossip.
 *
 * The accepting node acts as the TLS client. It receives the last plaintext message and sends the first TLS record, so
 * no record can arrive before its receiver is ready.
 */
export function startTls(
  socket: Socket,
  role: 'client' | 'server',
  keys: PeerKeys,
  timeoutMs: number,
): Promise<Socket> {
  const options = {
    ...deriveCertificate(keys[0]!, 'peer', [peerName]),
    ca: keys.map((key) => deriveRoot(key, 'peer')),
    minVersion: 'TLSv1.3',
    // The application may run with `--tls-max-v1.2`.
    maxVersion: 'TLSv1.3',
    rejectUnauthorized: true,
  } as const;
  let timer: NodeJS.Timeout;
  return new Promise<Socket>((resolve, reject) => {
    const fail = (cause: Error): void => reject(new Error(`the TLS handshake failed: ${cause.message}`, { cause }));
    const onSecure = (tlsSocket: TLSSocket): void => {
      tlsSocket.on('error', fail);
      if (tlsSocket.authorized) resolve(tlsSocket);
      else fail(new Error("the peer's certificate does not match any of this node's keys"));
    };
    timer = setTimeout(() => fail(new Error(`no response within ${timeoutMs} ms`)), timeoutMs);
    socket.once('close', () => fail(new Error('the connection closed')));
    if (role === 'server') {
      // This server never listens. It only runs the TLS handshake on the existing socket.
      createServer({ ...options, requestCert: true }, onSecure)
        .on('tlsClientError', fail)
        .emit('connection', socket);
    } else {
      const tlsSocket: TLSSocket = connect({ ...options, socket, servername: peerName }, () => onSecure(tlsSocket));
      tlsSocket.on('error', fail);
    }
  }).finally(() => clearTimeout(timer));
}
