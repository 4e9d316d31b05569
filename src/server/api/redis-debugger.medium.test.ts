import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually } from '#testing';
import { startRedis } from '../node/solo/redis.ts';

/** A client that debugs a script, and another one. The reply of the script arrives as `result`. */
async function debugging(
  t: TestContext,
  mode: 'YES' | 'SYNC',
  lines: readonly string[],
  prepare?: (other: Redis) => unknown,
) {
  const server = await startRedis();
  const other = new Redis(server.url);
  const client = new Redis(server.url, { retryStrategy: () => null });
  t.after(async () => {
    for (const one of [other, client]) one.disconnect();
    await server.stop();
  });
  await prepare?.(other);
  await client.call('SCRIPT', 'DEBUG', mode);
  const send = async (line: string): Promise<string> => {
    const [name, ...args] = line.split(' ');
    return ((await client.call(name!, ...args)) as string[]).join('\n');
  };
  /** Sends the last command. The second one gets no reply of its own, but that of the script. */
  const finish = async (line = 'c'): Promise<unknown> => {
    const [output, result] = await Promise.all([send(line), client.call('h').catch((error: Error) => error.message)]);
    assert.match(output, /<endsession>$/);
    return result;
  };
  await client.call('EVAL', lines.join('\n'), 0);
  return { server, other, client, send, finish };
}

const counting = [
  "local n = redis.call('INCR', 'n')",
  "redis.call('PUBLISH', 'news', n)",
  "n = redis.call('INCR', 'n')",
  'return n',
];

for (const [mode, stored, messages] of [
  ['YES', '5', []],
  ['SYNC', '17', ['6']],
] as const)
  test(`with ${mode}, each command takes effect once for the script, and others see ${stored} after its end`, async (t) => {
    const { server, other, send, finish } = await debugging(t, mode, counting, (one) => one.set('n', 5));
    const subscriber = new Redis(server.url).on('error', () => {});
    t.after(() => subscriber.disconnect());
    const heard: string[] = [];
    await subscriber.on('message', (_, message) => heard.push(message)).subscribe('news');
    for (const line of ['s', 'p', 's', 'r incrby n 10', 't', 's']) await send(line);
    assert.equal(await other.get('n'), '5');
    assert.equal(await finish(), 17);
    assert.equal(await other.get('n'), stored);
    await other.publish('news', 'last');
    await eventually('the last message arrives', () => heard.includes('last'));
    assert.deepEqual(heard, [...messages, 'last']);
  });

test('random results stay as the script has seen them, and are written so', async (t) => {
  const lines = [
    "local all = {redis.call('SPOP', 's'), redis.call('XADD', 'x', '*', 'a', 'b'), math.random(1e9), tostring({})}",
    "all[5] = table.concat(redis.call('TIME'))",
    'local a = 1',
    'local b = 2',
    'return all',
  ];
  const members = Array.from({ length: 1_000 }, (_, at) => `m${at}`);
  const { server, other, send, finish } = await debugging(t, 'SYNC', lines, (one) => one.sadd('s', members));
  for (const line of ['s', 's']) await send(line);
  const seen = await send('p all');
  await server.advance('1m');
  for (const line of ['e KEYS', 'm 0', 's', 'p']) await send(line);
  assert.equal(await send('p all'), seen);
  const [member, id] = (await finish()) as [string, string];
  assert.ok(seen.includes(`{"${member}"; "${id}"`));
  assert.deepEqual([await other.scard('s'), await other.sismember('s', member)], [999, 0]);
  assert.deepEqual(await other.xrange('x', '-', '+'), [[id, ['a', 'b']]]);
});

test('a time to live that the script sets begins when the script ends', async (t) => {
  const lines = [
    "redis.call('SET', 'a', 1, 'EX', 10) redis.call('HSET', 'b', 'f', 1) redis.call('EXPIRE', 'b', 10)",
    "return redis.call('EXISTS', 'a', 'b')",
  ];
  const { server, other, send, finish } = await debugging(t, 'SYNC', lines);
  await send('s');
  await server.advance('1m');
  assert.equal(await finish(), 2);
  for (const key of ['a', 'b']) assert.ok((await other.ttl(key)) > 0);
});

test('the script keeps the database that it has selected', async (t) => {
  const lines = ["redis.call('SELECT', 2)", 'local a = 1', "redis.call('SET', 'k', 'v')"];
  const { other, send, finish } = await debugging(t, 'SYNC', lines);
  for (const line of ['s', 's']) await send(line);
  await finish();
  await other.select(2);
  assert.equal(await other.get('k'), 'v');
});

test('with SYNC, nothing is written if another client has changed a key, and the user is told', async (t) => {
  const { other, send, finish } = await debugging(t, 'SYNC', counting);
  await send('s');
  await other.set('n', 100);
  assert.match(await send('s'), /<hint> Meanwhile, another client has changed a key .* will not be applied/);
  assert.doesNotMatch(await send('s'), /hint/);
  assert.match(String(await finish()), /another client has changed a key .*; nothing was done/);
  assert.equal(await other.get('n'), '100');
});

test('with YES, the script keeps the values that it has read, and sees later changes', async (t) => {
  const lines = ["local a = redis.call('GET', 'k')", "return {a, redis.call('GET', 'k')}"];
  const { other, send, finish } = await debugging(t, 'YES', lines, (one) => one.set('k', 'old'));
  await send('s');
  await other.set('k', 'new');
  assert.match(await send('p a'), /"old"\n<hint> Meanwhile/);
  assert.deepEqual(await finish(), ['old', 'new']);
});

test('abort writes nothing, but an error keeps the earlier writes, as with EVAL', async (t) => {
  for (const [last, reply, value] of [
    ['a', /aborted/, null],
    ['c', /wrong/, 'v'],
  ] as const) {
    const { other, send, finish } = await debugging(t, 'SYNC', ["redis.call('SET', 'k', 'v')", "error('wrong')"]);
    await send('s');
    assert.match(String(await finish(last)), reply);
    assert.equal(await other.get('k'), value);
  }
});

test('the time limit ends a script, but of an expression only the expression', async (t) => {
  const { other, send, finish } = await debugging(t, 'SYNC', ["redis.call('SET', 'k', 'v')", 'while true do end']);
  await send('s');
  assert.match(await send("e redis.call('DEL','k') while true do end"), /<error> .* more than 1000 ms/);
  assert.match(await send('r get k'), /<reply> "v"/);
  assert.match(String(await finish()), /more than 1000 ms/);
  assert.equal(await other.get('k'), null);
});

test('the memory of a session, and the length of its output are limited', async (t) => {
  const lines = ["for i = 1, 100 do redis.call('GET', 'large') end"];
  const { send, finish } = await debugging(t, 'YES', lines, (one) => one.set('large', 'x'.repeat(1_000_000)));
  await send('m 0');
  for (let count = 0; count < 2; count++) assert.ok((await send('r mget large large large')).length < 1_100_000);
  assert.match(String(await finish()), /exceeded the debugger's memory limit/);
});

test('values are shown without running code of the script', async (t) => {
  const lines = [
    'local t = setmetatable({}, {__tostring = error, __index = error}) t.t = t string.format, table.concat = nil',
    'coroutine.wrap(function(inner)',
    '  return inner',
    'end)(0.1 + 123456789)',
  ];
  const { send } = await debugging(t, 'YES', lines);
  await send('s');
  assert.match(await send('p t'), /^<value> (\{\["t"\]=){10}\{\.\.\.\}/);
  await send('b 3');
  await send('c');
  assert.equal(await send('p'), '<value> inner = 123456789.1');
  assert.match(await send('get k'), /Unknown Redis Lua debugger command/);
});

test('no script runs without the debugger until SCRIPT DEBUG NO', async (t) => {
  const server = await startRedis();
  t.after(() => server.stop());
  const client = new Redis(server.url);
  t.after(() => client.disconnect());
  const write = "return redis.call('INCR', 'n')";
  const sha = (await client.script('LOAD', write)) as string;
  await client.call('SCRIPT', 'DEBUG', 'YES');
  await assert.rejects(client.evalsha(sha, 0), /use EVAL instead/);
  await assert.rejects(client.multi().eval(write, 0).exec(), /EXECABORT/);
  await client.call('SCRIPT', 'DEBUG', 'NO');
  assert.equal(await client.eval(write, 0), 1);
});
