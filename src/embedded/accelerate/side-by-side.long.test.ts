/** The same calls go to a plain and to an accelerated client. The application must see no difference. */

import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { after, before, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { createClient, type RedisClientOptions } from 'redis';
import { SeededRandom, silentLogger } from '#base';
import { eventually, turn } from '#testing';
import type { EmbeddedRedis } from '../index.ts';
import { embedRedis } from '../test/embedded.ts';

let redis: EmbeddedRedis;
const warnings: string[] = [];
before(async () => {
  redis = await embedRedis({ logger: { ...silentLogger, warn: (_, text) => void warnings.push(text) }, drainMs: 0 });
});
after(() => redis.stop());

const context = new AsyncLocalStorage<number>();
type Args = readonly [string, ...(string | Buffer)[]];

interface Caller {
  send(args: Args, options?: object): Promise<unknown>;
  transact(key: string): Promise<unknown>;
  end(): unknown;
  /** The key of each GET that has reached the library, with the async context in which a tracer would file it. */
  readonly traced: [key: string, context: number | undefined][];
}

async function ioredis(t: TestContext, isAccelerated: boolean): Promise<Caller & { client: Redis }> {
  const client = new Redis(redis.url);
  t.after(() => client.disconnect());
  const traced: Caller['traced'] = [];
  const { sendCommand } = client;
  client.sendCommand = (command, stream) => {
    if (command.name === 'GET') traced.push([String(command.args[0]), context.getStore()]);
    return sendCommand.call(client, command, stream);
  };
  return warm(isAccelerated, client, {
    client,
    send: ([name, ...args]: Args) => client.call(name, ...args),
    transact: (key: string) => client.multi().append(key, 'x').strlen(key).exec().then(String),
    end: () => client.disconnect(),
    traced,
  });
}

async function nodeRedis(t: TestContext, isAccelerated: boolean, options: RedisClientOptions = {}): Promise<Caller> {
  const client = await createClient({ url: redis.url, ...options }).connect();
  t.after(() => client.isOpen && client.destroy());
  const traced: Caller['traced'] = [];
  const base = (client as unknown as { _self: { sendCommand(args: Args, options?: object): unknown } })._self;
  const { sendCommand } = base;
  base.sendCommand = function (args, options) {
    if (args[0] === 'GET') traced.push([String(args[1]), context.getStore()]);
    return sendCommand.call(this, args, options);
  };
  return warm<Caller>(isAccelerated, client, {
    send: (args, options) => client.sendCommand(args, options),
    transact: (key) => client.multi().append(key, 'x').strLen(key).exec(),
    end: () => client.close(),
    traced,
  });
}

async function warm<One extends Caller>(isAccelerated: boolean, client: object, caller: One): Promise<One> {
  await caller.send(['FLUSHALL']);
  if (isAccelerated) await getsLocal(redis.accelerate(client) && caller);
  return caller;
}

function getsLocal({ send, traced }: Caller, options?: object): Promise<unknown> {
  return eventually('a read is answered in this thread', async () => {
    traced.length = 0;
    await send(['GET', 'a'], options);
    return traced.length === 0;
  });
}

const outcomeOf = (reply: Promise<unknown>): Promise<unknown> => reply.catch(String);

/** Returns the outcomes of the calls of a seed. */
async function play(seed: number, { send, transact, end, traced }: Caller): Promise<unknown[]> {
  const random = new SeededRandom(seed);
  const outcomes: Promise<unknown>[] = [];
  const settled: number[] = [];
  for (let at = 0; at < 150; at++) {
    const key = 'abc'[random.below(3)]!;
    const buffer = Buffer.from(key);
    const inOrder = (args: Args): Promise<unknown> => send(args).finally(() => settled.push(at));
    const calls = [
      () => inOrder(['GET', key]),
      () => inOrder(['GET', buffer]),
      () => inOrder(['GET', `call ${at}`]),
      () => inOrder(['MGET', 'a', 'b', 'c']),
      () => inOrder(['HGETALL', key]),
      () => send(['GET', key], { abortSignal: new AbortController().signal }),
      () => send(['GET', key], { abortSignal: AbortSignal.abort() }),
      () => inOrder(['SET', key, `${at}`]),
      () => inOrder(['HSET', key, 'field', `${at}`]),
      () => inOrder(['DEL', key]),
      () => inOrder(['BLPOP', 'nothing', '0.005']),
      () => send(['SELECT', `${at % 2}`]),
      () => transact(key),
    ];
    outcomes.push(outcomeOf(context.run(at, calls[random.below(random.below(2) ? 7 : calls.length)]!)));
    const next = random.below(3);
    if (next === 0) continue;
    await (next === 1 ? turn(2) : Promise.all(outcomes));
    // By now, both libraries have written the command.
    buffer.fill('z');
  }
  await Promise.all(outcomes);
  outcomes.push(outcomeOf(send(['PING'])), outcomeOf(send(['GET', 'a'])));
  await Promise.all([end(), ...outcomes]);
  for (const [key, filed] of traced) if (key.startsWith('call')) assert.equal(`call ${filed}`, key);
  return [...(await Promise.all(outcomes)), settled];
}

for (const connect of [ioredis, nodeRedis]) {
  test(`${connect.name}: random calls have the same outcomes, order and async context`, async (t) => {
    for (let seed = 1; seed <= 8; seed++) {
      const plain = await play(seed, await connect(t, false));
      assert.deepEqual(await play(seed, await connect(t, true)), plain, `seed ${seed}`);
    }
  });

  test(`${connect.name}: a loop that works between its reads lets the event loop run`, async (t) => {
    const { send } = await connect(t, true);
    let [rounds, hasRun] = [0, false];
    setImmediate(() => (hasRun = true));
    for (; !hasRun; rounds++) {
      await send(['GET', 'a']);
      for (const untilMs = performance.now() + 2; performance.now() < untilMs;);
    }
    assert.ok(rounds <= 4, `${rounds} rounds`);
  });
}

test('node-redis: the limit of its queue applies to reads behind a wait', async (t) => {
  for (const isAccelerated of [false, true]) {
    const { send } = await nodeRedis(t, isAccelerated, { commandsQueueMaxLength: 8 });
    const replies = [send(['BLPOP', 'nothing', '0.01']), ...Array.from({ length: 8 }, () => send(['GET', 'a']))];
    assert.deepEqual((await Promise.all(replies.map(outcomeOf))).slice(-2), [null, 'Error: The queue is full']);
  }
});

test('node-redis: a read with an abortSignal is answered in this thread', async (t) => {
  await getsLocal(await nodeRedis(t, true), { abortSignal: new AbortController().signal });
});

test('node-redis: the application is told that clientSideCache excludes the gain', async (t) => {
  const client = await createClient({ url: redis.url, RESP: 3, clientSideCache: {} }).connect();
  t.after(() => client.destroy());
  redis.accelerate(client);
  let count = 0;
  await eventually('it is told', () => client.get(`${count++}`).then(() => /clientSideCache/.test(warnings.join())));
});

test('ioredis: reads are local again after a connection has broken inside a transaction', async (t) => {
  const caller = await ioredis(t, true);
  await caller.client.multi({ pipeline: false });
  caller.client.stream.destroy();
  await getsLocal(caller);
});
