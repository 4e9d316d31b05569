/** A node that recovers does not run the writes that its clients have given up on. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '#client';
import { eventually, noThreads, onlyInFullRun } from '#testing';
import { Cluster, http, Node } from '../support/harness.ts';

const command = (...words: string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
const post = (path: string, body: string): string =>
  `POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

/** The request that writes a value, for each kind of connection. The kind is also the key. */
const requests: Record<string, (value: string) => string> = {
  set: (value) => command('SET', 'set', value),
  script: (value) => command('EVAL', 'return redis.call("SET", KEYS[1], ARGV[1])', '1', 'script', value),
  backlog: (value) =>
    command('SET', 'backlog', value) + command('SET', 'filler', 'x'.repeat(50_000)).repeat(value === 'old' ? 20 : 0),
  http: (value) => post('/http', value),
  rest: (value) => post('/-/redis', JSON.stringify(['SET', 'rest', value])),
};

async function open(node: Node, request: string): Promise<Socket> {
  const socket = connect(node.rpcPort, '127.0.0.1').on('error', () => {});
  socket.write(request);
  await once(socket, 'data');
  return socket;
}

for (const [where, flags, skip] of [
  ['on its main thread', [], false],
  ['with I/O threads', ['--io-threads=1'], noThreads || onlyInFullRun],
] as const)
  test(`a node that wakes up ${where} drops only the writes whose clients have left`, { skip }, async (t) => {
    const cluster = await Cluster.start(3, () => ['--resp', '--grpc', ...flags]);
    t.after(() => cluster.destroy());
    const [frozen, other] = (await cluster.followers()) as [Node, Node];
    const sockets = new Map<string, Socket>();
    for (const [key, request] of Object.entries(requests)) sockets.set(key, await open(frozen, request('first')));
    const patient = await open(frozen, command('SET', 'patient', 'first'));
    const silent = await open(frozen, command('PING'));
    await using client = new Client({ address: `127.0.0.1:${frozen.rpcPort}`, discover: false, timeoutMs: 60_000 });
    await client.set('grpc', 'first');

    frozen.signal('SIGSTOP');
    const cancellation = new AbortController();
    const call = client.set('grpc', 'old', { signal: cancellation.signal }).catch(() => {});
    for (const [key, socket] of sockets) socket.write(requests[key]!('old'));
    patient.write(command('SET', 'patient', 'late'));
    silent.end(command('CLIENT', 'REPLY', 'OFF') + command('SET', 'silent', 'late'));
    // This is the length of the outage.
    await sleep(2_000);
    for (const socket of sockets.values()) socket.destroy();
    cancellation.abort();
    await call;
    const keys = [...sockets.keys(), 'grpc'];
    for (const key of keys)
      await eventually('the newer write', async () => (await other.set(key, 'new')).status === 200);
    frozen.signal('SIGCONT');

    assert.equal(String(await once(patient, 'data')), '+OK\r\n');
    patient.destroy();
    await eventually('all abandoned writes are counted', async () => {
      const { text } = await http(frozen.rpcPort, 'GET', '/-/metrics');
      return Number(/^dcache_abandoned_writes_total (\d+)/m.exec(text)![1]) >= keys.length;
    });
    for (const key of keys) assert.equal((await other.get(key)).text, 'new', key);
    await eventually('the write without a reply', async () => (await other.get('silent')).text === 'late');
  });

test('a node that is still joining drops the writes whose clients have left', async (t) => {
  const founder = await Node.create('founder');
  const joiner = await Node.create('joiner', ['--request-timeout=60s']);
  t.after(() => new Cluster([founder, joiner]).destroy());
  joiner.start('--join', founder.serfAddress);
  await eventually('the node listens', () => http(joiner.rpcPort, 'GET', '/-/metrics').then(Boolean, () => false));

  const patient = http(joiner.rpcPort, 'POST', '/patient', { body: 'late', timeoutMs: 60_000 });
  const socket = connect(joiner.rpcPort, '127.0.0.1').on('error', () => {});
  socket.write(post('/abandoned', 'old'));
  // This is how long the client waits.
  await sleep(1_000);
  socket.destroy();
  founder.start('--bootstrap', '--join', joiner.serfAddress);

  assert.equal((await patient).status, 200);
  assert.equal((await joiner.get('abandoned')).status, 404);
  assert.match((await http(joiner.rpcPort, 'GET', '/-/metrics')).text, /^dcache_abandoned_writes_total 1$/m);
});
