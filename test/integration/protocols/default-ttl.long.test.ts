import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '#client';
import { Server } from '#server';
import { until } from '#testing';
import { clientBin, http, run } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

test('with a default ttl, a write can still request no expiry, in every protocol', async () => {
  const addr = '127.0.0.1:0';
  await using server = new Server({
    id: 'n1',
    addr,
    rpcPort: 0,
    http: true,
    grpc: true,
    defaultTtlMs: 60_000,
    bootstrap: true,
  });
  await server.start();
  await until('it is ready', () => server.isReady);
  const address = server.rpcAddr;
  const port = Number(address.split(':')[1]);
  await using client = new Client({ address });
  const ttlOf = async (key: string): Promise<number | undefined> => (await client.getEntry(key))?.ttlMs;

  assert.equal((await http(port, 'PUT', '/http', { body: 'v' })).status, 200);
  assert.ok((await ttlOf('http'))! <= 60_000);
  assert.equal((await http(port, 'PUT', '/http?ttl=none', { body: 'v' })).status, 200);
  assert.equal(await ttlOf('http'), undefined);

  await client.set('grpc', 'v', { ttlMs: Number.POSITIVE_INFINITY });
  await client.setMany([
    { key: 'many', value: 'v', ttlMs: Number.POSITIVE_INFINITY },
    { key: 'some', value: 'v' },
  ]);
  assert.deepEqual([await ttlOf('grpc'), await ttlOf('many')], [undefined, undefined]);
  assert.ok((await ttlOf('some'))! <= 60_000);

  await client.increment('count');
  await client.increment('for ever', 1, { ttlMs: Number.POSITIVE_INFINITY });
  assert.ok((await ttlOf('count'))! <= 60_000);
  assert.equal(await ttlOf('for ever'), undefined);

  const { code } = await run(process.execPath, [clientBin, '--addr', address, 'set', 'cli', 'v', '--ttl', 'none']);
  assert.equal(code, 0);
  assert.equal(await ttlOf('cli'), undefined);
});

test('every Redis command that creates a key gives it the default TTL, however it is sent', async (t) => {
  await using server = new Server({
    addr: '127.0.0.1:0',
    rpcPort: 0,
    resp: true,
    defaultTtlMs: 100_000,
    standalone: true,
  });
  await server.start();
  await until('it is ready', () => server.isReady);
  const wire = new RespWire(Number(server.rpcAddr.split(':')[1]));
  t.after(() => wire.close());
  const inScript = (command: string[]): string[] => ['EVAL', 'return redis.call(unpack(ARGV))', '0', ...command];
  const ways: Record<string, (command: string[]) => string[][]> = {
    alone: (command) => [command],
    twice: (command) => [command, command],
    'with writes': (command) => [['MULTI'], command, ['EXEC']],
    'with reads': (command) => [['MULTI'], command, ['EXISTS', 'k'], ['EXEC']],
    script: (command) => [inScript(command)],
  };
  const ttl = async (): Promise<number> => Number((await wire.send('TTL', 'k')).slice(1));
  const changing = [
    'INCR k',
    'INCRBYFLOAT k 1',
    'APPEND k 1',
    'SETRANGE k 0 1',
    'SETBIT k 7 1',
    'SET k 1 KEEPTTL',
    'PFADD k a',
  ].concat(
    'HSET k a 1',
    'HINCRBYFLOAT k a 1',
    'RPUSH k a',
    'SADD k a',
    'ZADD k 1 a',
    'XADD k * a 1',
    'LMOVE list k LEFT LEFT',
  );
  const replacing = ['SET k 1', 'SET k 1 GET', 'GETSET k 1', 'MSET k 1', 'SORT list STORE k', 'BITOP NOT k text'];
  for (const line of [...changing, ...replacing])
    for (const [way, toCommands] of Object.entries(ways)) {
      const commands = toCommands(line.split(' '));
      await wire.pipeline([['FLUSHALL'], ['RPUSH', 'list', '1', '2', '3', '4'], ['SET', 'text', 'a']]);
      await wire.pipeline(commands);
      assert.ok((await ttl()) > 0, `${line}, ${way}`);
      await wire.send('PERSIST', 'k');
      await wire.pipeline(commands);
      assert.equal((await ttl()) === -1, changing.includes(line), `${line} after PERSIST, ${way}`);
    }
  await wire.send('EVAL', "redis.call('SET', 'k', 1) redis.call('PERSIST', 'k') redis.call('INCR', 'k')", '0');
  assert.equal(await ttl(), -1, 'a script can remove the TTL');
  for (const source of ['text', 'list']) {
    await wire.send('PERSIST', 'k');
    await wire.send('EVAL', "redis.call('RESTORE', 'k', 0, redis.call('DUMP', KEYS[1]), 'REPLACE')", '1', source);
    assert.ok((await ttl()) > 0, `RESTORE of ${source} replaces a key without a TTL`);
  }
});

test('keys that look like internal paths of the server can be used with an escape sequence', async () => {
  await using server = new Server({ id: 'n1', addr: '127.0.0.1:0', rpcPort: 0, http: true, bootstrap: true });
  await server.start();
  await until('it is ready', () => server.isReady);
  const port = Number(server.rpcAddr.split(':')[1]);
  for (const key of ['%2D', '%2D/status']) {
    assert.equal((await http(port, 'PUT', `/${key}`, { body: 'mine' })).status, 200);
    assert.equal((await http(port, 'GET', `/${key}`)).text, 'mine');
  }
});
