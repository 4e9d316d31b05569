import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { commands, isForScripts } from '#redis';
import { startRedis } from '../node/solo/redis.ts';

async function connect(t: TestContext): Promise<() => Redis> {
  const server = await startRedis();
  const clients: Redis[] = [];
  t.after(async () => {
    for (const client of clients) client.disconnect();
    await server.stop();
  });
  return () => clients[clients.push(new Redis(server.url)) - 1]!;
}

const calling = 'return redis.call(unpack(ARGV))';

test('every command without the flag noscript can run in a script', () => {
  for (const command of commands.values()) {
    if (command.kind !== 'session' || command.name === 'select') continue;
    const subcommands = [...(command.subcommands?.keys() ?? [''])].filter((name) => name !== 'help');
    const isAllowed = subcommands.some((name) =>
      isForScripts(
        command,
        [command.name, name].map((one) => Buffer.from(one)),
      ),
    );
    assert.equal(command.runInScript !== undefined, isAllowed, command.name);
  }
});

test('scripts get the replies that clients get, also from commands that use no keys', async (t) => {
  const open = await connect(t);
  const client = open();
  await open().subscribe('news');
  for (const line of [
    ...[
      'PUBSUB NUMSUB news other',
      'PUBSUB CHANNELS n*',
      'PUBSUB NUMPAT',
      'PUBSUB NUMSUB',
      'COMMAND COUNT',
      'COMMAND INFO get',
    ],
    ...[
      'COMMAND GETKEYS set k v',
      'CLUSTER KEYSLOT k',
      'SLOWLOG RESET',
      'LOLWUT',
      'READONLY',
      'CONFIG HELP',
      'SCRIPT HELP',
    ],
  ]) {
    const [name, ...args] = line.split(' ');
    assert.deepEqual(await client.eval(calling, 0, name!, ...args), await client.call(name!, ...args), line);
  }
  assert.match(String(await client.eval(calling, 0, 'INFO', 'server')), /redis_version:/);
  for (const line of [
    'CONFIG GET save',
    'CLIENT ID',
    'SCRIPT FLUSH',
    'FUNCTION LIST',
    'EVAL 1 0',
    'FCALL_RO f 0',
    'MULTI',
  ])
    await assert.rejects(client.eval(calling, 0, ...line.split(' ')), /not allowed from script/, line);
  await assert.rejects(client.call('EVAL_RO', calling, 0, 'SLOWLOG', 'RESET'), /not allowed from read-only/);
});

test('scripts and functions accept the flag allow-key-locking', async (t) => {
  const client = (await connect(t))();
  assert.equal(await client.eval("#!lua flags=allow-key-locking\nreturn redis.call('INCR', 'n')", 0), 1);
  const registration = "{function_name='f', callback=function() return 2 end, flags={'allow-key-locking'}}";
  await client.function('LOAD', `#!lua name=l\nredis.register_function${registration}`);
  assert.equal(await client.fcall('f', 0), 2);
});

test('successive scripts see increasing times', async (t) => {
  const client = (await connect(t))();
  const now = "local now = redis.call('TIME') return now[1] * 1e6 + now[2]";
  const times = (await Promise.all(Array.from({ length: 200 }, () => client.eval(now, 0)))) as number[];
  assert.ok(times.every((time, at) => at === 0 || time > times[at - 1]!));
});
