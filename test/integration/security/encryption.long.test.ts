/** What an observer of the network or the logs can learn from embedded nodes with a secret. */

import assert from 'node:assert/strict';
import { randomBytes, X509Certificate } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { type EmbeddedOptions, type EmbeddedRedis, embedRedis } from '#embedded';
import { eventually, freePort, temporaryDirectory } from '#testing';
import { clientBin, dcacheBin, run } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const secret = 'the-secret-of-this-cluster';
const nextSecret = 'the-secret-after-a-rotation';
const skip = process.platform !== 'linux' && 'it needs the whole loopback network of Linux';
const paths = ['snapshot', 'forwarded', 'script', 'message', 'worker'] as const;
type Path = (typeof paths)[number];
const marker = (path: Path): string => `Zk3vQ8pLw1Xc-${path}`;
/** This is far more than the other traffic, so the number of relayed bytes shows whether a payload has passed the observer. */
const paddingBytes = 300_000;
const padding = randomBytes(paddingBytes).toString('base64');
const payload = (path: Path): string => `${marker(path)}${padding}`;

/** Nodes, and everything that they have logged. */
function nodesOf(t: TestContext) {
  const folder = temporaryDirectory('dcache-encryption-');
  const nodes: EmbeddedRedis[] = [];
  const lines: string[] = [];
  const log = (fields: object, message: string): void => void lines.push(`${message} ${inspect(fields)}`);
  t.after(async () => {
    for (const node of nodes.reverse()) await node.stop();
  });
  const start = async (options: EmbeddedOptions): Promise<EmbeddedRedis> => {
    nodes.push(await embedRedis({ ...options, drainMs: 0, logger: { debug: log, info: log, warn: log, error: log } }));
    return nodes.at(-1)!;
  };
  return { folder, lines, start };
}

async function rootsOf(secrets: string, ...flags: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(process.execPath, [dcacheBin, 'certificate', ...flags], {
    env: { DCACHE_SECRET: secrets },
  });
  assert.equal(code, 0, stderr);
  return stdout;
}

/** Forwards a port of 127.0.1.N to 127.0.2.N. Each direction of a connection, and each packet, adds one item to `seen`. */
function relay(t: TestContext, n: number, port: number, seen: Buffer[][]): void {
  const tcp = createServer((near) => {
    const far = connect(port, `127.0.2.${n}`);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      const chunks: Buffer[] = [];
      seen.push(chunks);
      from
        .on('data', (chunk: Buffer) => chunks.push(chunk))
        .on('error', () => to.destroy())
        .pipe(to);
    }
  }).listen(port, `127.0.1.${n}`);
  const udp = createSocket('udp4', (packet) => {
    seen.push([packet]);
    udp.send(packet, port, `127.0.2.${n}`);
  }).bind(port, `127.0.1.${n}`);
  t.after(() => {
    tcp.close();
    udp.close();
  });
}

/** Sends a marker along each path. Returns the relayed traffic and the logs. */
async function observe(t: TestContext): Promise<{ traffic: Buffer; log: string }> {
  const { folder, lines, start } = nodesOf(t);
  const gossipPort = await freePort();
  const streamPort = await freePort();
  const port = await freePort();
  const seen: Buffer[][] = [];
  for (const n of [1, 2]) for (const one of [gossipPort, streamPort, port]) relay(t, n, one, seen);
  const optionsOf = (n: number): EmbeddedOptions => ({
    listen: `127.0.2.${n}:${gossipPort}`,
    advertise: `127.0.1.${n}`,
    streamPort,
    scriptTimeoutMs: 60_000,
    backup: pathToFileURL(folder).href,
    // The two nodes are in the middle of a rotation.
    secret: n === 1 ? [nextSecret, secret] : [secret, nextSecret],
    tlsNames: `127.0.1.${n}`,
    tlsOnly: true,
  });
  const clientOf = (url: string, ca?: string): Redis => {
    const client = new Redis(url, { retryStrategy: () => null, ...(ca && { tls: { ca } }) });
    t.after(() => client.disconnect());
    return client;
  };
  let relayedBytes = 0;
  const assertRelayed = (path: Path): void => {
    const { length } = Buffer.concat(seen.flat());
    assert.ok(length - relayedBytes > paddingBytes, `the path "${path}" has bypassed the observer`);
    relayedBytes = length;
  };

  // The state of a backup reaches a new member only as a snapshot.
  const earlier = await start(optionsOf(1));
  await clientOf(earlier.url).set('old', payload('snapshot'));
  await earlier.stop();
  const leader = await start(optionsOf(1));
  const follower = await start({
    ...optionsOf(2),
    peers: `127.0.1.1:${gossipPort}`,
    expect: 0,
    host: '127.0.2.2',
    port,
  });
  const client = clientOf(follower.url);
  assert.equal(await client.get('old'), payload('snapshot'));
  assertRelayed('snapshot');
  await client.set(`sess:${marker('forwarded')}`, payload('forwarded'));
  assertRelayed('forwarded');
  await eventually('a slow request is logged', async () => {
    const script = "for i = 1, 5e7 do end return redis.call('SET', KEYS[1], 1)";
    await client.eval(script, 1, `sess:${marker('script')}`, payload('script'));
    return lines.some((line) => /a slow request.*verb: 'eval'.*sess:/s.test(line));
  });
  assertRelayed('script');
  const subscriber = clientOf(leader.url);
  await subscriber.subscribe('news');
  await Promise.all([once(subscriber, 'message'), client.publish('news', payload('message'))]);
  assertRelayed('message');
  const worker = clientOf(`rediss://:${secret}@127.0.1.2:${port}`, await rootsOf(secret));
  assert.equal(await worker.echo(payload('worker')), payload('worker'));
  assertRelayed('worker');
  const caFile = join(folder, 'ca.pem');
  writeFileSync(caFile, await rootsOf(secret));
  // HTTP/2 compresses the token, so the test looks for the preface of a plain connection.
  for (const flags of [
    ['--addr', `127.0.0.1:${port}`],
    ['--addr', `127.0.1.2:${port}`, '--tls-ca-file', caFile],
  ]) {
    const args = [clientBin, ...flags, '--token', secret, '--timeout', '60s', 'status'];
    const { code, stdout, stderr } = await run(process.execPath, args);
    assert.equal(code, 0, stderr);
    assert.match(stdout, /127\.0\.1\.2:.*\nother members: /);
  }
  return { traffic: Buffer.concat(seen.flat()), log: lines.join('\n') };
}

test('with a secret, neither the traffic nor the logs show a key, a value or the secret', { skip }, async (t) => {
  const { traffic, log } = await observe(t);
  const hidden = [...paths.map(marker), secret, nextSecret, 'PRI * HTTP/2.0'];
  assert.deepEqual(
    hidden.filter((text) => traffic.includes(text) || log.includes(text)),
    [],
  );
});

test('workers verify the node, and each mistake says what to check', { skip }, async (t) => {
  const { folder, lines, start } = nodesOf(t);
  const host = '127.0.2.3';
  const port = await freePort();
  const streamPort = await freePort();
  const shared = { secret, dataDir: folder, listen: `${host}:${await freePort()}`, streamPort };
  const plain = await start(shared);
  await assert.rejects(once(connectTls(plain.port, plain.host), 'secureConnect'), { code: 'ECONNRESET' });
  // The process that hosts the node has no TLS options itself.
  await start({ ...shared, host, port, tlsNames: ['web', host], tlsOnly: true });
  const ca = await rootsOf(`${nextSecret} ${secret}`, '--tls-names', `web,${host}`);
  const env = { DCACHE_SECRET: `${nextSecret} ${secret}`, DCACHE_TLS_NAMES: `web,${host}` };
  const { stdout } = await run(process.execPath, [dcacheBin, 'certificate'], { env });
  assert.ok(new X509Certificate(stdout).raw.includes('web'), 'the variable restricts the certificate too');

  const worker = await createClient({
    url: `rediss://:${secret}@${host}:${port}`,
    socket: { tls: true, ca },
  }).connect();
  const large = 'x'.repeat(3_000_000);
  await worker.set('large', large);
  assert.equal(await worker.get('large'), large);
  await worker.close();
  assert.deepEqual(
    lines.filter((line) => line.includes('TLS')),
    [],
  );

  const dial = async (servername: string, roots: string): Promise<void> => {
    const socket = connectTls({ host, port, servername, ca: roots });
    await once(socket, 'secureConnect').finally(() => socket.destroy());
  };
  await assert.rejects(dial('other', ca), /other.*DNS:web/);
  await eventually('the advice', () => lines.some((line) => /web.*tlsNames.*dcache certificate/.test(line)));
  await dial('web', ca);
  await assert.rejects(dial('web', await rootsOf(nextSecret)), /unable to verify/);
  await assert.rejects(dial('web', await rootsOf(secret, '--tls-names', 'other')), /permitted subtree/);

  for (const [wire, expected] of [
    [new RespWire(port, host), /^-ERR .*tlsOnly.*rediss:/],
    [new RespWire(streamPort, host), /^-ERR .*tlsOnly.*rediss:/],
    [new RespWire(port), /^\+OK/],
  ] as const) {
    assert.match(await wire.send('AUTH', secret), expected);
    wire.close();
  }
  await assert.rejects(start({ tlsNames: 'web' }), /tlsNames requires a secret/);
  await assert.rejects(start({ secret, tlsOnly: true }), /tlsOnly requires tlsNames/);
  await assert.rejects(start({ secret, tlsNames: 'web:6379' }), /"web:6379".*without a port/);
});
