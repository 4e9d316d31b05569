import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import dns from 'node:dns';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, isIP, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { ServerCredentials } from '@grpc/grpc-js';
import { freePort, onlyOnLinux, until } from '#testing';
import { Client } from '../client.ts';
import { certificate, key } from '../test/certificate.ts';
import { FakeServer } from '../test/fake-server.ts';

for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) delete process.env[name];

async function fake(t: TestContext, credentials?: ServerCredentials): Promise<[server: FakeServer, port: number]> {
  const server = await new FakeServer('n', credentials).start();
  t.after(() => server.stop());
  return [server, Number(server.address.split(':')[1])];
}

async function listen(
  t: TestContext,
  onSocket: (socket: Socket) => void,
  port = 0,
  host = '127.0.0.1',
): Promise<number> {
  const server = createServer((socket) => onSocket(socket.on('error', () => {})));
  t.after(() => server.close());
  await once(server.listen(port, host), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Every name has these addresses. No resolver is asked. */
function resolveTo(t: TestContext, addresses: string[]): void {
  t.mock.method(dns, 'lookup', (host: string, _: unknown, done: (error: Error | null, all?: object[]) => void) => {
    const found = isIP(host) ? [host] : addresses;
    if (found.length === 0) setImmediate(done, new Error('ENOTFOUND'));
    else
      setImmediate(
        done,
        null,
        found.map((address) => ({ address, family: isIP(address) })),
      );
  });
}

function setProxy(t: TestContext, url: string): void {
  process.env['https_proxy'] = url;
  t.after(() => delete process.env['https_proxy']);
}

test('a name works if one of its addresses does, also behind one that refuses and one that is silent', {
  skip: onlyOnLinux,
}, async (t) => {
  const [, port] = await fake(t);
  const silent: Socket[] = [];
  await listen(t, (socket) => silent.push(socket.resume()), port, '127.0.0.3');
  resolveTo(t, ['127.0.0.2', '127.0.0.3', '127.0.0.1']);
  await using client = new Client({ address: `cache.test:${port}`, discover: false });
  assert.equal(await client.get('k'), undefined);
  await until('the other attempt has ended', () => silent.length === 1 && silent[0]!.destroyed);
});

test('a name is resolved again for each connection', async (t) => {
  const [, port] = await fake(t);
  const addresses: string[] = [];
  resolveTo(t, addresses);
  await using client = new Client({ address: `cache.test:${port}`, discover: false });
  await assert.rejects(client.get('k', { timeoutMs: 200 }), { code: 'unavailable', reason: 'unknown-host' });
  addresses.push('127.0.0.1');
  assert.equal(await client.get('k'), undefined);
});

test('the proxy of the environment is used with and without TLS, but not for the loopback, and certificates are still checked', async (t) => {
  const requests: string[] = [];
  const proxyPort = await listen(t, (socket) =>
    socket.once('data', (request) => {
      requests.push(String(request));
      const server = connect(Number(/:(\d+) /.exec(String(request))![1]), '127.0.0.1');
      socket.write('HTTP/1.1 200 Connection established\r\n\r\n');
      pipeline(socket, server, socket, () => {});
    }),
  );
  const [[, plain], [, secure]] = [
    await fake(t),
    await fake(
      t,
      ServerCredentials.createSsl(null, [{ private_key: Buffer.from(key), cert_chain: Buffer.from(certificate) }]),
    ),
  ];
  setProxy(t, `http://me:secret@127.0.0.1:${proxyPort}`);
  for (const options of [
    { address: `localhost:${plain}` },
    { address: `dcache.test:${plain}` },
    { address: `dcache.test:${secure}`, tls: { ca: certificate } },
  ]) {
    await using client = new Client({ ...options, discover: false });
    assert.equal(await client.get('k'), undefined);
  }
  const expected = (port: number): string =>
    `CONNECT dcache.test:${port} HTTP/1.1\r\nHost: dcache.test:${port}\r\nProxy-Authorization: Basic bWU6c2VjcmV0\r\n\r\n`;
  assert.deepEqual(requests, [expected(plain), expected(secure)]);

  // The proxy leads every address to the same server, whose certificate is only for dcache.test.
  for (const host of ['other.test', '192.0.2.1']) {
    await using client = new Client({ address: `${host}:${secure}`, tls: { ca: certificate }, discover: false });
    await assert.rejects(client.get('k'), { reason: 'certificate-wrong-name' });
  }
});

test('every failure behind a proxy names its variable, and never its password', async (t) => {
  const replying = (text: string) => listen(t, (socket) => socket.once('data', () => socket.end(text)));
  const lookup = t.mock.method(dns, 'lookup');
  const cases: [port: number, message: RegExp][] = [
    [await freePort(), /the proxy refused the connection:/],
    [await replying('HTTP/1.1 407 No\r\n\r\n'), /the proxy returned HTTP status 407/],
    [await replying('x'.repeat(20_000)), /the proxy did not send an HTTP response/],
    [await replying(''), /the proxy closed the connection/],
    [await replying('HTTP/1.1 200 OK\r\n\r\n'), /closed the connection/],
    [await replying('HTTP/1.1 200 OK\r\n\r\nSSH-2.0-server\r\n'), /does not speak gRPC/],
    [await listen(t, (socket) => socket.resume()), /did not respond in time/],
  ];
  await Promise.all(
    cases.map(async ([port, expected]) => {
      setProxy(t, `http://me:secret@127.0.0.1:${port}`);
      await using client = new Client({ address: 'dcache.test:9200', timeoutMs: 2_000 });
      await assert.rejects(client.get('k'), ({ message }: Error) => {
        assert.match(message, expected);
        assert.match(message, new RegExp(`proxy 127.0.0.1:${port} from the environment variable https_proxy`));
        return !message.includes('secret');
      });
    }),
  );
  assert.ok(!lookup.mock.calls.some((call) => call.arguments[0] === 'dcache.test'), 'nothing bypasses the proxy');
});

test('a process waits for its calls, and then ends without close', async (t) => {
  const [server] = await fake(t);
  const program = `
    import { Client } from '${new URL('../client.ts', import.meta.url)}';
    const client = new Client({ address: '${server.address}' });
    client.set('k', 'v').then(() => client.get('k')).then(console.log);`;
  const run = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { timeout: 60_000 });
  assert.equal((await run).stdout, 'undefined\n');
});

test('the client reconnects to the last addresses if the resolver fails or hangs', async (t) => {
  const [server, port] = await fake(t);
  const addresses = ['127.0.0.1'];
  resolveTo(t, addresses);
  await using client = new Client({ address: `cache.test:${port}`, discover: false });
  await client.get('k');
  addresses.pop();
  server.onGet.push('break');
  await client.get('k');
  t.mock.restoreAll();
  const hanging = t.mock.method(dns, 'lookup', () => {});
  server.onGet.push('break', 'break');
  await client.get('k');
  assert.equal(hanging.mock.callCount(), 1);
});
