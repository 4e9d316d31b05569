/** Changes in a cache that is full and evicts nothing, as queues need it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually } from '#testing';
import { Node, ofCluster } from '../support/harness.ts';

const add = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('SET', KEYS[2], ARGV[1])";
const remove = "return redis.call('DEL', KEYS[1])";

/** Runs `test` with a client of a node that has space for 3 MB. */
async function onSmallNode(run: (client: Redis) => Promise<void>): Promise<void> {
  const flags = ['--resp', '--max-bytes', '3MB', '--eviction', 'none'];
  const node = (await Node.create('n1', flags)).start('--bootstrap');
  const client = new Redis({ port: node.rpcPort, lazyConnect: true });
  try {
    await eventually('it is ready', async () => (await node.status()).isReady);
    await run(client);
  } finally {
    client.disconnect();
    await node.kill();
  }
}

test('pipelined changes of a stream are refused only if they need memory', ofCluster, () =>
  onSmallNode(async (client) => {
    const value = 'x'.repeat(100_000);
    const fill = client.pipeline();
    for (let id = 1; id <= 50; id++) fill.xadd('s', `${id}-0`, 'f', value);
    const added = (await fill.exec())!.filter(([error]) => !error).length;
    assert.ok(added > 20 && added < 50, `${added}`);
    const changes = client.pipeline().xadd('s', '100-0', 'f', value.repeat(3));
    const results = (await changes.xdel('s', '1-0', '2-0').xadd('s', '101-0', 'f', 'v').exec())!;
    assert.match(String(results[0]![0]), /OOM /);
    assert.deepEqual([results[1]![1], results[2]![1]], [2, '101-0']);
    assert.equal(await client.xlen('s'), added - 1);
  }),
);

test('consumers can empty a stream that has filled the cache', ofCluster, () =>
  onSmallNode(async (client) => {
    await client.xgroup('CREATE', 's', 'g', '0', 'MKSTREAM');
    for (const bytes of [100_000, 1_000, 1])
      while (await client.xadd('s', '*', 'f', 'x'.repeat(bytes)).catch(() => false));
    const length = await client.xlen('s');
    await client.xreadgroup('GROUP', 'g', 'first', 'STREAMS', 's', '>');
    assert.equal(await client.xreadgroup('GROUP', 'g', 'idle', 'STREAMS', 's', '>'), null);
    await assert.rejects(client.xadd('s', '*', 'f', 'v'), /OOM /);
    const script = "redis.call('SET', 'k', 'v') redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 's', '>')";
    await assert.rejects(client.eval(script, 0), /OOM /);
    const [, ids] = (await client.xautoclaim('s', 'g', 'second', 0, 0, 'COUNT', 1_000, 'JUSTID')) as [string, string[]];
    assert.equal(await client.xack('s', 'g', ...ids), length);
    assert.equal(await client.xdel('s', ...ids), length);
    await client.xadd('s', '*', 'f', 'v');
  }),
);

test('scripts are applied completely or not at all, and those that free memory succeed', ofCluster, () =>
  onSmallNode(async (client) => {
    const value = 'x'.repeat(100_000);
    let count = 0;
    while (await client.set(`old-${count}`, value).catch(() => false)) count++;
    const results = await Promise.all(
      Array.from({ length: 2 * count }, (_, at) =>
        at % 2 === 1
          ? client.eval(remove, 1, `old-${(at - 1) / 2}`)
          : client.eval(add, 2, `left-${at}`, `right-${at}`, value).catch((error: Error) => error.message),
      ),
    );
    for (const [at, result] of results.entries())
      if (at % 2 === 1) assert.equal(result, 1);
      else {
        const isAdded = result === 'OK';
        assert.ok(isAdded || /^OOM /.test(String(result)), String(result));
        assert.equal(await client.exists(`left-${at}`, `right-${at}`), isAdded ? 2 : 0);
      }
    assert.ok(results.includes('OK'));
  }),
);

test('transactions that only write are applied completely or not at all', ofCluster, () =>
  onSmallNode(async (client) => {
    const value = 'x'.repeat(100_000);
    let count = 0;
    while (await client.set(`old-${count}`, value).catch(() => false)) count++;
    await assert.rejects(
      client.multi().set('a', value).set('b', 'small').del('old-0').exec(),
      /^\w+: EXECABORT .*OOM /,
    );
    await assert.rejects(client.multi().set('a', value).incr('b').exec(), /^\w+: EXECABORT .*OOM /);
    assert.deepEqual(await client.exists('a', 'b', 'old-0'), 1);
    const results = await client.multi().del('old-0').lpush('old-1', 'x').set('a', value).set('b', value).exec();
    assert.deepEqual(
      [results![0], String(results![1]![0]), results![3]![1]],
      [[null, 1], 'ReplyError: WRONGTYPE Operation against a key holding the wrong kind of value', 'OK'],
    );
    assert.equal(await client.exists('a', 'b'), 2);
    const flushed = await client.multi().flushall().set('a', value).exec();
    assert.deepEqual(flushed, [
      [null, 'OK'],
      [null, 'OK'],
    ]);
  }),
);

test('a script or function with the flag allow-oom writes to a full cache', ofCluster, () =>
  onSmallNode(async (client) => {
    const functions = ['', "flags={'allow-oom'},"].map(
      (flags, at) =>
        `redis.register_function{function_name='f${at}',${flags}callback=function(keys, args) return redis.call('SET', keys[1], args[1]) end}`,
    );
    await client.function('LOAD', `#!lua name=tools\n${functions.join('\n')}`);
    await client.function('LOAD', "#!lua name=more\nredis.register_function('more', function() end)");
    const value = 'x'.repeat(100_000);
    for (let count = 0; await client.set(`old-${count}`, value).catch(() => false); count++);
    const results = await Promise.allSettled([
      client.fcall('f0', 1, 'f0', value),
      client.fcall('f1', 1, 'f1', value),
      client.eval(`#!lua\n${add}`, 2, 's1', 's2', value),
      client.eval(`#!lua flags=allow-oom\n${add}`, 2, 't1', 't2', value),
    ]);
    assert.deepEqual(
      results.map(({ status }) => status),
      ['rejected', 'fulfilled', 'rejected', 'fulfilled'],
    );
    assert.deepEqual([await client.exists('f0', 's1', 's2'), await client.exists('f1', 't1', 't2')], [0, 3]);
    await client.function('DELETE', 'more');
  }),
);

test('a full cache accepts CONFIG SET', ofCluster, () =>
  onSmallNode(async (client) => {
    while (
      await client
        .eval("redis.call('INCR', 'n') return redis.call('RPUSH', 'l', ARGV[1])", 0, 'x'.repeat(100_000))
        .catch(() => false)
    );
    await assert.rejects(client.set('k', 'v'), /OOM /);
    assert.equal(await client.config('SET', 'notify-keyspace-events', 'Ex'), 'OK');
    assert.deepEqual(await client.config('GET', 'notify-keyspace-events'), ['notify-keyspace-events', 'xE']);
  }),
);
