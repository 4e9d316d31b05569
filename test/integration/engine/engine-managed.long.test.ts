/** Uses a node whose engine has the published limits of managed services. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Client } from '#client';
import { eventually } from '#testing';
import { Node } from '../support/harness.ts';
import { startManagedEngine } from '../support/managed-engine.ts';
import { noRedis } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

/** The node works without these commands, but tries them. */
const optionalCommands = ['client id', 'function', 'role'];

describe('under the limits of managed services,', { skip: noRedis, concurrency: true }, () => {
  for (const hidesShards of [false, true])
    test(`all protocols and snapshots work with ${hidesShards ? 'shards behind one address' : 'a cluster'}`, async (t) => {
      const { url, rejected } = await startManagedEngine(t, { hidesShards });
      const node = (await Node.create(`n${Number(hidesShards)}`, ['--resp', '--grpc', '--engine', url])).start();
      t.after(() => node.kill());
      await eventually('the node is ready', async () => (await node.status()).isReady);
      await using client = new Client({ address: `127.0.0.1:${node.rpcPort}`, timeoutMs: 60_000 });
      const wire = new RespWire(node.rpcPort);
      t.after(() => wire.close());

      assert.equal((await node.set('page', 'text')).status, 200);
      assert.equal((await node.get('page')).text, 'text');
      const results = await Promise.all([client.set('n', '1'), client.increment('n'), client.increment('n')]);
      assert.equal(Number(results[2]), 3);
      const lines = ['RPUSH jobs a b', 'BLPOP jobs 1', 'MULTI', 'LLEN jobs', 'EXEC', 'APPEND s x', 'PUBLISH news text'];
      assert.equal(
        (await wire.pipeline(lines.map((line) => line.split(' ')))).join('').replaceAll('\r\n', ' '),
        ':2 *2 $4 jobs $1 a +OK +QUEUED *1 :1 :1 :0 ',
      );

      const keysOf = (prefix: string, length: number): string[] => Array.from({ length }, (_, at) => `${prefix}${at}`);
      await client.setMany(keysOf('{cart}:', 1_000).map((key) => ({ key, value: 'item' })));
      await wire.pipeline(keysOf('user:', 20).map((key) => ['SET', key, 'Ada']));
      const chunks: Uint8Array[] = [];
      for await (const chunk of client.admin.saveSnapshot()) chunks.push(chunk);
      await client.admin.restoreSnapshot(
        (async function* () {
          yield* chunks;
        })(),
        { replace: true },
      );
      assert.deepEqual([await client.deletePrefix('user:'), await client.deletePrefix('{cart}:')], [20, 1_000]);
      assert.equal(await wire.send('LPOP', 'jobs'), '$1\r\nb\r\n');
      assert.deepEqual(
        [...rejected].filter((name) => !optionalCommands.includes(name)),
        [],
      );
    });
});
