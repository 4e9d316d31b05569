/** Nodes with Valkey or Redis as their engine: a single server, and a cluster. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Client } from '#client';
import { eventually, isFullRun, temporaryDirectory, until } from '#testing';
import { Cluster, clientBin, Node, run } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

const here = dirname(fileURLToPath(import.meta.url));

/** Test files whose expectations are the same with and without an engine. */
const suites = [
  ...[
    'protocols/abilities.long',
    'protocols/default-ttl.long',
    'protocols/grpc.long',
    'protocols/idempotency.long',
    'redis/pubsub.long',
    'redis/redis-waiting.long',
  ],
  // The engine itself computes these replies. `engine-comparison.long.test.ts` compares it with a normal node.
  ...(isFullRun ? ['redis/redis-differential.long'] : []),
  // These test clients more than the engine.
  ...(isFullRun
    ? ['client/client.long', 'client/command-line.long', 'redis/redis-clients.long', 'redis/redis-libraries.long']
    : []),
];

/** Runs a test file with an empty engine, and returns the number of tests that have passed. */
async function runWithEngine(name: string): Promise<number> {
  const engine = await RedisEngine.start(1);
  try {
    const child = spawn(
      process.execPath,
      [
        '--enable-source-maps',
        '--test',
        '--test-reporter=tap',
        // Ends a test that would wait forever.
        '--test-timeout=120000',
        join(here, '..', `${name}.test.ts`),
      ],
      {
        env: { ...process.env, DCACHE_TEST_ENGINE: engine.url, NODE_TEST_CONTEXT: undefined },
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    const code = await new Promise((resolve) => child.once('close', resolve));
    const failed = output.split(/^(?=# Subtest|\s+# Subtest)/m).filter((part) => /^\s*not ok/m.test(part));
    assert.equal(code, 0, failed.join('\n').slice(0, 10_000));
    return Number(/^# pass (\d+)$/m.exec(output)?.[1]);
  } finally {
    engine.stop();
  }
}

test('the protocol tests pass with an engine, too', { skip: noRedis }, async () => {
  let passed = 0;
  for (const name of suites) passed += await runWithEngine(name);
  assert.ok(passed >= 10, `${passed} tests have passed`);
});

describe('with a cluster of three primaries and their replicas', { skip: noRedis }, () => {
  let engine: RedisEngine;
  let nodes: Node[];

  before(async () => {
    engine = await RedisEngine.start(3);
    const flags = ['--engine', engine.url, '--engine-replicas', '1', '--grpc', '--resp'];
    nodes = [await Node.create('n1', flags), await Node.create('n2', flags)];
    for (const node of nodes) node.start();
    await until('both are ready', async () => {
      const ready = await Promise.all(
        nodes.map((node) =>
          node.status().then(
            ({ isReady }) => isReady,
            () => false,
          ),
        ),
      );
      return ready.every(Boolean);
    });
  });

  after(async () => {
    await Promise.all((nodes ?? []).map((node) => node.kill()));
    engine?.stop();
  });

  test('data written through one node can be read through every other, with any protocol', async () => {
    const [one, other] = nodes as [Node, Node];
    assert.equal((await one.set('greeting', 'hello')).status, 200);
    assert.equal((await other.get('greeting')).text, 'hello');
    await using client = new Client({ address: `127.0.0.1:${other.rpcPort}` });
    assert.equal(Buffer.from((await client.get('greeting'))!).toString(), 'hello');
    await assert.rejects(
      client.setMany([
        { key: 'a', value: '1' },
        { key: 'b', value: '2' },
      ]),
      {
        code: 'unsupported',
        message: /several shards/,
      },
    );
    await client.setMany([
      { key: '{t}a', value: '1' },
      { key: '{t}b', value: '2' },
    ]);
    assert.equal((await other.get('%7Bt%7Db')).text, '2');
  });

  test('when a primary is killed under load, the service recovers, and no acknowledged write is lost', async () => {
    const acknowledged = new Map<string, string>();
    const refusals = new Map<string, number>();
    let isStopped = false;
    let sinceKill = 0;
    const clients = Array.from({ length: 8 }, async (_, client) => {
      for (let i = 0; !isStopped; i++) {
        const [key, value] = [`k${client}-${i}`, `${i}`];
        const answer = await nodes[i % 2]!.set(key, value);
        if (answer.status === 200) {
          acknowledged.set(key, value);
          sinceKill++;
        } else {
          const code = String(answer.headers['dcache-error']);
          refusals.set(code, (refusals.get(code) ?? 0) + 1);
        }
      }
    });
    await until('writes go on', () => acknowledged.size > 500);
    engine.nodes[0]!.child.kill('SIGKILL');
    // Checks all shards, including the one without its primary.
    await eventually('its replica has taken over', async () =>
      /role:master/.test(await engine.nodes[3]!.wire.send('INFO', 'replication')),
    );
    // The new primary has no replica until the old one returns as its replica.
    await engine.restart(0);
    sinceKill = 0;
    await until('writes go on after the failover', () => sinceKill > 500);
    isStopped = true;
    await Promise.all(clients);
    for (const code of refusals.keys()) assert.ok(['no-leader', 'unknown-outcome'].includes(code), code);
    for (const [key, value] of acknowledged) {
      const read = await nodes[0]!.get(key);
      assert.deepEqual([read.status, read.text], [200, value], key);
    }
  });

  test('a snapshot of a cluster can be restored into an engine, and back', async () => {
    const folder = temporaryDirectory('dcache-move-');
    const [first, second] = [join(folder, 'first'), join(folder, 'second')];
    const cluster = await Cluster.start(1);
    const cli = async (node: Node, ...args: string[]): Promise<string> => {
      const { code, stdout, stderr } = await run(process.execPath, [
        clientBin,
        '--addr',
        `127.0.0.1:${node.rpcPort}`,
        ...args,
      ]);
      assert.equal(code, 0, stderr);
      return stdout;
    };
    try {
      const [source] = cluster.nodes as [Node];
      for (let i = 0; i < 100; i++) await source.set(`moved-${i}`, `${i}`);
      await cli(source, 'set', '--ttl', '1h', 'lives', 'an hour');
      await cli(source, 'snapshot-save', first);
      await cli(nodes[0]!, 'snapshot-restore', '--replace', first);
      assert.equal((await nodes[1]!.get('moved-99')).text, '99');
      await cli(nodes[1]!, 'snapshot-save', second);
      await cli(source, 'snapshot-restore', '--replace', second);
      assert.equal((await source.get('moved-42')).text, '42');
      const { headers } = await source.get('lives');
      assert.ok(Number(headers['dcache-ttl-ms'] ?? headers['dcache-ttl']) > 0, JSON.stringify(headers));
    } finally {
      await cluster.destroy();
    }
  });
});
