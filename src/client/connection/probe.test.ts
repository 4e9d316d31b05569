import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { createServer as createTlsServer } from 'node:tls';
import { certificate, key } from '../test/certificate.ts';
import { speaksTls } from './probe.ts';

async function probeTls(t: TestContext, server: Server): Promise<boolean> {
  server.on('connection', (socket: Socket) => {
    socket.on('error', () => {});
    t.after(() => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  return speaksTls({ host: '127.0.0.1', port }, 60_000, new AbortController().signal);
}

test('a plaintext response is not mistaken for TLS', async (t) => {
  const server = createServer((socket) => socket.once('data', () => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')));
  assert.equal(await probeTls(t, server), false);
});

// The code of an alert depends on the version of OpenSSL.
for (const code of ['ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE', 'ERR_SSL_SSL/TLS_ALERT_HANDSHAKE_FAILURE'])
  test(`the error ${code} shows that the server uses TLS`, async (t) => {
    t.mock.method(Socket.prototype, 'connect', function (this: Socket) {
      process.nextTick(() => this.destroy(Object.assign(new Error('handshake failure'), { code })));
      return this;
    });
    assert.equal(await probeTls(t, createServer()), true);
  });

test('a probe closes its connection, because an open one would keep the process alive', async (t) => {
  const { mock } = t.mock.method(Socket.prototype, 'connect');
  const server = createTlsServer({ cert: certificate, key }, (socket) => socket.on('error', () => {}));
  assert.equal(await probeTls(t, server), true);
  assert.equal((mock.calls[0]!.this as Socket).destroyed, true);
});
