/** Large values pass through pooled buffers, which tests overwrite on their return. Each setup has its own owners of them. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { Client } from '#client';
import { eventually, noThreads, onlyInFullRun, TestCa, temporaryDirectory } from '#testing';
import { Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

const noise = randomBytes(2_000_000);
const directory = temporaryDirectory('dcache-reused-');

/** Starts a node, and lets two clients of each protocol write, read and abort uploads. Returns the last value of each key. */
async function exchangeValues(t: TestContext, flags: readonly string[], ca?: string) {
  const node = (await Node.create('node', ['--grpc', '--resp', ...flags])).start();
  t.after(() => node.kill());
  const address = { host: '127.0.0.1', port: node.rpcPort };
  const request = (method: string, key: string) =>
    (ca ? https : http).request({ ...address, ca, method, path: `/${key}` }).on('error', () => {});
  const call = async (method: string, key: string, body?: Buffer): Promise<Buffer> => {
    const [response] = await once(request(method, key).end(body), 'response');
    const bytes = await buffer(response);
    assert.equal(response.statusCode, 200);
    return bytes;
  };
  await eventually('the node is ready', () => call('GET', '-/ready'));
  const tls = ca ? { tls: { ca } } : {};
  const redis = new Redis({ ...address, ...tls });
  const client = new Client({ address: `127.0.0.1:${node.rpcPort}`, timeoutMs: 60_000, ...tls });
  const protocols = [
    { set: (key: string, value: Buffer) => redis.set(key, value), get: (key: string) => redis.getBuffer(key) },
    { set: (key: string, value: Buffer) => call('PUT', key, value), get: (key: string) => call('GET', key) },
    client,
  ];
  const random = new SeededRandom(1);
  const values = new Map<string, Buffer>();
  const run = async (writer: number): Promise<void> => {
    for (let round = 0; round < 9; round++) {
      const key = `key-${writer}-${round % 4}`;
      const value = noise.subarray(random.below(900_000)).subarray(0, 9_000 * 100 ** random.next());
      const aborted = request('PUT', key).setHeader('content-length', 2 * value.length);
      aborted.write(value, () => aborted.destroy());
      await protocols[writer % 3]!.set(key, value);
      values.set(key, value);
      assert.ok((await protocols[round % 3]!.get(key))?.equals(value), `writer ${writer}, round ${round}`);
    }
  };
  await Promise.all([0, 1, 2, 3, 4, 5].map(run)).finally(() => Promise.all([redis.disconnect(), client.close()]));
  return { node, values };
}

test('large values stay intact with TLS', { skip: onlyInFullRun }, async (t) => {
  const ca = new TestCa(directory, 'ca');
  const { cert, key } = ca.issue('node');
  const flags = ['--bootstrap', '--server-tls-cert-file', cert, '--server-tls-key-file', key];
  await exchangeValues(t, flags, readFileSync(ca.cert, 'utf8'));
});

test('large values stay intact with I/O threads', { skip: noThreads }, async (t) => {
  await exchangeValues(t, ['--bootstrap', '--io-threads', '2', '--io-threads-mode', 'always']);
});

test('large values stay intact with an engine', { skip: noRedis }, async (t) => {
  const engine = await RedisEngine.start(1);
  t.after(() => engine.stop());
  await exchangeValues(t, ['--engine', engine.url]);
});

test('large values stay intact in a backup', { skip: onlyInFullRun }, async (t) => {
  const { node, values } = await exchangeValues(t, ['--bootstrap', '--backup', `${pathToFileURL(directory)}/backup`]);
  await node.stop();
  node.start();
  await eventually('the backup is restored', async () => (await node.status()).isReady);
  for (const [key, value] of values) assert.ok((await node.get(key)).body.equals(value), key);
});
