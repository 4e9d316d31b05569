import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { TimeSlices } from '../../api/time-slices.ts';
import { startRedis } from './redis.ts';

/** More than a function of JavaScript can take. */
const count = 150_000;
const repeated = (words: (at: number) => readonly (string | number)[]): (string | number)[] =>
  Array.from({ length: count }, (_, at) => words(at)).flat();

async function connected(context: TestContext): Promise<Redis> {
  const redis = await startRedis();
  const client = new Redis(redis.url);
  context.after(() => {
    client.disconnect();
    return redis.stop();
  });
  return client;
}

test('the number of arguments of a command is not limited by the stack', async (context) => {
  const client = await connected(context);
  await client.call('bitfield', ['bits', ...repeated((at) => ['SET', 'u1', at, 1])]);
  assert.equal(await client.bitcount('bits'), count);
  await client.set('a', 'a');
  assert.equal(await client.call('bitop', ['OR', 'all', ...repeated(() => ['a'])]), 1);
  await client.call('xadd', ['wide', '1-1', ...repeated((at) => [`f${at}`, 'v'])]);
  await client.restore('copy', 0, await client.dumpBuffer('wide'));
  assert.equal((await client.xrange('copy', '-', '+'))[0]![1].length, 2 * count);
});

/** The number of turns for which a request gives way, without those in which its input arrives. */
async function turnsOf(context: TestContext, request: () => Promise<unknown>): Promise<number> {
  context.mock.method(TimeSlices.prototype, 'checkTimeLeft', () => true);
  const { mock } = context.mock.method(TimeSlices.prototype, 'next');
  await request();
  const turns = mock.callCount();
  context.mock.restoreAll();
  return turns;
}

test('many keys get the prefix of their database over several turns, in the order of the commands', async (context) => {
  const client = await connected(context);
  const keys = repeated((at) => [at]);
  await client.pipeline().set('7', 'zero').select(3).set('149999', 'three').exec();
  const turns = await turnsOf(context, async () => {
    const replies = await Promise.all([
      client.call('sunion', ['x', 'x', ...keys.slice(0, -1)]),
      client.select(0),
      client.get('7'),
    ]);
    assert.deepEqual(replies, [[], 'OK', 'zero']);
  });
  assert.ok(turns >= 8, `${turns} turns`);
  const replies = await client
    .multi()
    .select(3)
    .call('exists', ['7', ...keys.slice(-30_000)])
    .get('149999')
    .exec();
  assert.deepEqual(
    replies!.map(([, reply]) => reply),
    ['OK', 1, 'three'],
  );
});

test('many subscriptions begin and are confirmed over several turns', async (context) => {
  const client = await connected(context);
  const names = Array.from({ length: 20_000 }, (_, at) => `${at}*`);
  for (const [name, left] of [
    ['psubscribe', names.length],
    ['punsubscribe', 0],
  ] as const) {
    const turns = await turnsOf(context, async () => assert.equal(await client.call(name, names), left));
    assert.ok(turns >= 4, `${turns} turns for ${name}`);
  }
});

test('SORT takes steps by the work of its patterns, and that work is limited', async (context) => {
  const client = await connected(context);
  const long = '0'.repeat(60_000);
  const gets = (times: number): string[] => Array(times).fill(['GET', 'w*']).flat();
  await client
    .pipeline()
    .rpush('ones', ...Array(5_000).fill(1))
    .rpush('long', long)
    .set('w1', long)
    .hset('h1', 'a', 1)
    .exec();
  assert.ok((await turnsOf(context, () => client.call('sort_ro', ['long', ...gets(100)]))) >= 25);
  for (const args of [
    ['long', ...gets(5_000)],
    ['ones', 'BY', `${long}*`],
    ['ones', 'BY', `h*->${long}`],
    ['ones', 'GET', `${long}*`],
    ['ones', 'BY', 'w*'],
  ])
    for (const store of [[], ['STORE', 'sorted']])
      await assert.rejects(client.call('sort', [...args, ...store]), /reads or creates more than \d+ bytes/);
  const itself = Array(200).fill(['GET', '#']).flat();
  await assert.rejects(
    client.call('sort', ['ones', ...itself, 'STORE', 'sorted']),
    /reads or creates more than \d+ bytes/,
  );
  // No key is as long as this name, so it costs nothing.
  await client.rpush('longer', long.repeat(20));
  assert.deepEqual(await client.call('sort_ro', ['longer', 'ALPHA', ...gets(3_000)]), Array(3_000).fill(null));
});

test('a command whose later part finds the cache full reports that it was applied in part', async (context) => {
  const client = await connected(context);
  const fields = Array.from({ length: 30_000 }, (_, at) => `f${at}`);
  await client.config('SET', 'maxmemory-policy', 'noeviction');
  await client.config('SET', 'maxmemory', '2mb');
  await client.call('hset', ['hash', ...fields.flatMap((field) => [field, 'v'])]);
  await assert.rejects(client.call('hgetex', ['hash', 'EX', 1_000, 'FIELDS', fields.length, ...fields]), {
    message: /^UNKNOWN .*applied to the first \d+ .*OOM/,
  });
});

test('PUBSUB matches long channels over several turns', async (context) => {
  const client = await connected(context);
  const subscriber = client.duplicate();
  context.after(() => subscriber.disconnect());
  const names = Array.from({ length: 40 }, (_, at) => `${at}`.padStart(100_000, 'a'));
  await subscriber.subscribe(...names);
  const turns = await turnsOf(context, async () =>
    assert.deepEqual(await client.pubsub('CHANNELS', '*39'), [names[39]]),
  );
  assert.ok(turns >= 5, `${turns} turns`);
  assert.equal(await client.eval("return #redis.call('PUBSUB', 'CHANNELS', '*9')", 0), 4);
});
