import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { afterEach, test } from 'node:test';
import { createServer as createTlsServer, type TlsOptions as TlsServerOptions } from 'node:tls';
import { ServerCredentials } from '@grpc/grpc-js';
import { turn } from '#testing';
import { Client } from '../client.ts';
import type { ClientErrorReason } from '../errors/connect-fault.ts';
import type { ClientOptions } from '../options/options.ts';
import { certificate, key } from '../test/certificate.ts';
import { FakeServer } from '../test/fake-server.ts';

const started: { stop(): Promise<unknown> }[] = [];

afterEach(async () => {
  for (const one of started.splice(0).reverse()) await one.stop();
});

/** Listens on the loopback and returns the address. */
async function listen(server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  started.push({
    stop: async () => {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A TLS server with HTTP/2 that never answers after the handshake. */
function listenTls(options: TlsServerOptions = {}): Promise<string> {
  const server = createTlsServer({ cert: certificate, key, ALPNProtocols: ['h2'], ...options }, (socket) =>
    socket.on('error', () => {}),
  );
  return listen(server);
}

async function fake(credentials?: ServerCredentials): Promise<string> {
  const server = await new FakeServer('n', credentials).start();
  started.push(server);
  return server.address;
}

/**
 * Checks the error of a read from a server to which no connection is possible. It must fail long before its timeout,
 * because trying again is useless.
 */
async function refused(reason: ClientErrorReason, options: ClientOptions, message: RegExp): Promise<void> {
  await using client = new Client({ timeoutMs: 60_000, ...options });
  await assert.rejects(client.get('k'), { name: 'ClientError', code: 'unavailable', reason, message }, reason);
}

test('if only one side uses TLS, the error names it', async () => {
  const plain = await fake();
  const secure = await fake(ServerCredentials.createSsl(null, [keyPair()]));
  await refused('no-tls', { address: plain, tls: true }, new RegExp(`^${plain} does not use TLS`));
  await refused('wants-tls', { address: secure }, new RegExp(`^${secure} uses TLS`));
});

test('the error for an untrusted certificate, or one with another name, names the reason and the names in the certificate', async () => {
  const address = await listenTls();
  await refused('certificate-untrusted', { address, tls: true }, /^127\.0\.0\.1:\d+ .*untrusted.*self-signed/);
  const tls = { ca: certificate };
  await refused('certificate-wrong-name', { address, tls }, /not valid for 127\.0\.0\.1, only for DNS:dcache\.test/);
  const named = { address, tls: { ...tls, serverName: 'other.test' } };
  await refused('certificate-wrong-name', named, /not valid for other\.test, only for DNS:dcache\.test/);
});

test('the error for a missing client certificate differs from that of an unreachable server', async () => {
  const address = await listenTls({ requestCert: true, rejectUnauthorized: true, ca: certificate });
  const tls = { ca: certificate, serverName: 'dcache.test' };
  await refused('certificate-wanted', { address, tls }, /requires a client certificate/);
});

test('a server without gRPC is detected, whether it answers or closes the connection', async () => {
  // This server continues to read. Closing a socket with unread data would reset the connection, and the response could
  // get lost.
  const talks = await listen(
    createServer((socket) => socket.once('data', () => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'))),
  );
  await refused('not-grpc', { address: talks }, /does not speak gRPC/);
  await refused('no-tls', { address: talks, tls: true }, /does not use TLS/);
  const closes = await listen(createServer((socket) => socket.once('data', () => socket.destroy())));
  await refused('closed', { address: closes }, /closed the connection without responding/);
});

test('an HTTP/2 server without gRPC is detected, whatever it answers', async () => {
  const methods = new Set<string>();
  const answering = (status: number, type?: string, page = '<html></html>'): Promise<string> =>
    listen(
      createHttp2Server((request, response) => {
        methods.add(request.url.split('/').at(-1)!);
        // An empty page has no body, so its headers end the stream.
        const head = { ':status': status, ...(type === undefined ? {} : { 'content-type': type }) };
        response.stream.respond(head, { endStream: page === '' });
        if (page !== '') response.stream.end(page);
      }),
    );
  const web = await answering(200, 'text/html');
  await refused('not-grpc', { address: web }, /responded, but does not speak gRPC/);
  const strict = await answering(404, 'text/html');
  await refused('not-grpc', { address: strict }, /returned HTTP status 404 and does not speak gRPC/);
  const refusal = { code: 'unavailable', reason: 'not-grpc' };
  const others = [web, strict, await answering(200, 'text/plain', ''), await answering(302), await answering(200)];
  for (const address of others) {
    await using client = new Client({ address });
    await assert.rejects(client.set('k', 'v'), refusal);
    await assert.rejects(client.admin.transferLeadership(), refusal);
  }
  assert.deepEqual([...methods].sort(), ['Get', 'GetServers', 'OpenSession'], 'no write or transfer was sent');
});

test('a server that closes without sending anything may be full, so the client tries again, as after a refused connection', async () => {
  const server = await new FakeServer('n').start();
  started.push(server);
  const seen: string[] = [];
  const gate = createServer((socket) => {
    seen.push('connection');
    if (seen.length <= 2) socket.once('data', () => socket.destroy());
    else server.take(socket);
  });
  await using client = new Client({ address: await listen(gate), discover: false });
  assert.equal(await client.get('k'), undefined);
  assert.ok(seen.length > 2);
});

test('one usable server is sufficient, whatever is wrong with the others', async () => {
  const good = await fake(ServerCredentials.createSsl(null, [keyPair()]));
  const plain = await fake();
  const tls = { ca: certificate, serverName: 'dcache.test' };
  await using client = new Client({ address: [plain, good], tls, discover: false });
  for (let i = 0; i < 4; i++) assert.equal(await client.get('k'), undefined);
});

test('for an IP address, the client sends no server name (RFC 6066 §3), but checks the certificate', async () => {
  const warnings: Error[] = [];
  const onWarning = (warning: Error): unknown => warnings.push(warning);
  process.on('warning', onWarning);
  try {
    const names: string[] = [];
    const address = await listenTls({
      SNICallback: (name, done) => {
        names.push(name);
        done(null);
      },
    });
    await refused('certificate-wrong-name', { address, tls: { ca: certificate } }, /not valid for 127\.0\.0\.1/);
    assert.deepEqual(names, []);
    const byName = { address, tls: { ca: certificate, serverName: 'other.test' } };
    await refused('certificate-wrong-name', byName, /not valid for other\.test/);
    assert.equal(names[0], 'other.test');
    await turn(1);
    assert.deepEqual(warnings, []);
  } finally {
    process.off('warning', onWarning);
  }
});

test('an invalid certificate or key is refused by name before any connection', () => {
  const refusedOption = (tls: ClientOptions['tls'], message: RegExp): void => {
    assert.throws(() => new Client({ address: 'h:1', tls }), { name: 'TypeError', message });
  };
  refusedOption({ ca: 'no PEM' }, /^tls\.ca contains no certificate; it must be PEM/);
  refusedOption({ ca: key }, /^tls\.ca contains no certificate/);
  refusedOption({ cert: 'no PEM', key }, /^tls\.cert contains no certificate/);
  refusedOption({ cert: certificate, key: certificate }, /^tls\.key contains no private key/);
  refusedOption({ cert: certificate.replaceAll(/^MII.*$/gm, 'AAAA'), key }, /^tls\.cert cannot be used/);
});

function keyPair(): { private_key: Buffer; cert_chain: Buffer } {
  return { private_key: Buffer.from(key), cert_chain: Buffer.from(certificate) };
}
