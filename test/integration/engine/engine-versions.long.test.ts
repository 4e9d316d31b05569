/** What differs between the versions of an engine. To test another one, put its `redis-server` first in the `PATH`. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually } from '#testing';
import { Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

describe('with an engine', { skip: noRedis }, () => {
  let engine: RedisEngine;
  let node: Node;
  let client: Redis;
  let direct: Redis;

  before(async () => {
    engine = await RedisEngine.start(1, ['--activerehashing', 'no']);
    node = (await Node.create('n1', ['--engine', engine.url, '--resp'])).start();
    await eventually('it is ready', async () => (await node.status()).isReady);
    [client, direct] = [new Redis(node.rpcPort), new Redis(engine.nodes[0]!.port)];
  });

  after(async () => {
    for (const one of [client, direct]) one?.disconnect();
    await node?.kill();
    engine?.stop();
  });

  /** Whether a transaction runs after `meanwhile`. */
  async function runsAfter(key: string, meanwhile: () => Promise<unknown>): Promise<boolean> {
    await client.watch(key);
    await meanwhile();
    return (await client.multi().set('done', '1').exec()) !== null;
  }

  test('WATCH notices changes of hashes and sets, but not that the engine orders them differently', async () => {
    const members = Array.from({ length: 2_100 }, (_, at) => `member${at}`);
    // One by one, so that the tables of the engine are still growing. Each read then moves some items.
    await direct
      .pipeline(
        members.flatMap((one) => [
          ['hset', 'hash', one, 'v'],
          ['sadd', 'set', one],
        ]),
      )
      .exec();
    assert.ok(await runsAfter('hash', () => direct.hmget('hash', ...members)));
    assert.ok(await runsAfter('set', () => direct.smismember('set', ...members)));
    assert.ok(!(await runsAfter('hash', () => direct.hset('hash', 'member2099', 'w'))));
    assert.ok(
      !(await runsAfter('hash', () => direct.multi().hdel('hash', 'member1').hset('hash', 'member1v', '').exec())),
    );
    assert.ok(!(await runsAfter('set', () => direct.srem('set', 'member1000'))));
    assert.ok(!(await runsAfter('set', () => direct.expire('set', 1_000))));
    if (((await direct.call('COMMAND', 'INFO', 'hexpire')) as unknown[])[0])
      assert.ok(!(await runsAfter('hash', () => direct.call('HEXPIRE', 'hash', 1_000, 'FIELDS', 1, 'member5'))));
  });

  test('an error of the engine does not name the script of the node', async () => {
    await direct.config('SET', 'maxmemory', '1');
    const full = await node.set('key', 'value').finally(() => direct.config('SET', 'maxmemory', '0'));
    await direct.lpush('list', 'a');
    const { text } = await node.get('list');
    assert.match(full.text, /OOM command not allowed when used memory > 'maxmemory'\.?("|$)/m);
    assert.doesNotMatch(full.text + text, /script/);
  });
});
