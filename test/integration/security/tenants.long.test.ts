/** Tokens with `db=` in connections, other protocols, reloads and reports. `tenant-commands` covers each command. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { Client } from '#client';
import { eventually, noThreads } from '#testing';
import { clientBin, http, type Node, run } from '../support/harness.ts';
import { rawPrefix } from '../support/tenant-calls.ts';
import { sendAll, startTenants, tokenOf } from '../support/tenants.ts';

const as = (name: string) => ({ headers: { authorization: `Bearer ${tokenOf(name)}` } });
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const threads = noThreads ? [] : ['--io-threads', '1', '--io-threads-mode', 'always'];

test('tenants share a cluster, through a follower with I/O threads', async (t) => {
  const { nodes, login, writeTokens } = await startTenants(t, 2, ['--grpc', '--slow-request=1ms', ...threads]);
  const [leader, follower] = nodes as [Node, Node];
  const address = `127.0.0.1:${follower.rpcPort}`;
  const admin = await login(leader, 'admin', ['SET', 'who', 'zero']);
  const a = await login(follower, 'a', ['SET', 'who', 'a']);
  const b = await login(follower, 'b', ['SET', 'who', 'b']);

  await t.test('each has its own keys, also in scripts, and flushes only those', async () => {
    const script = "redis.call('select', 1); redis.call('set', 'page', 'old'); return redis.pcall('select', 2)";
    assert.match(await a.send('EVAL', script, '0'), /^-ERR DB index is out of range/);
    assert.deepEqual(
      await sendAll(admin, [
        ['SELECT', 4],
        ['GET', 'page'],
        ['SELECT', 0],
      ]),
      ['+OK\r\n', bulk('old'), '+OK\r\n'],
    );
    await sendAll(a, [['SELECT', 1], ['FLUSHDB']]);
    assert.deepEqual(await sendAll(a, [['DBSIZE'], ['SELECT', 0]]), [':0\r\n', '+OK\r\n']);
    for (const [wire, name] of [
      [a, 'a'],
      [b, 'b'],
      [admin, 'zero'],
    ] as const) {
      assert.equal(await wire.send('GET', 'who'), bulk(name));
      assert.equal(await wire.send('EVAL', "return redis.call('get', 'who')", '0'), bulk(name));
    }
    assert.match(await a.send('FLUSHALL'), /^-NOPERM/);
    assert.match(await (await login(follower, 'viewer')).send('FLUSHDB'), /^-NOPERM/);
  });

  await t.test('channels and clients are private across nodes', async () => {
    const subscribers = await Promise.all(
      ['a', 'b'].map((name) => login(leader, name, ['CLIENT', 'SETNAME', `of-${name}`], ['SUBSCRIBE', 'news'])),
    );
    for (const [wire, text] of [
      [a, 'from a'],
      [b, 'from b'],
    ] as const)
      await wire.send('PUBLISH', 'news', text);
    assert.deepEqual(
      await Promise.all(subscribers.map((wire) => wire.next())),
      ['from a', 'from b'].map((text) => `*3\r\n${bulk('message')}${bulk('news')}${bulk(text)}`),
    );
    assert.deepEqual((await a.send('CLIENT', 'LIST')).match(/name=of-\w|db=[1-9]/g), ['name=of-a']);
  });

  await t.test("a token without db= does not list tenants' channels, and gets its names back unchanged", async () => {
    await login(leader, 'a', ['SUBSCRIBE', 'jobs'], ['PSUBSCRIBE', 'jobs.*']);
    assert.equal(await admin.send('PUBSUB', 'CHANNELS'), '*0\r\n');
    assert.equal(await admin.send('PUBSUB', 'NUMPAT'), ':0\r\n');
    const stored = `${rawPrefix(3)}jobs`;
    const logger = await login(leader, 'unconfined');
    const replies = await sendAll(logger, [
      ['PUBSUB', 'NUMSUB', stored],
      ['PUBSUB', 'CHANNELS', `${stored}*`],
      ['SUBSCRIBE', stored],
    ]);
    await a.send('PUBLISH', 'jobs', 'done');
    replies.push(await logger.next(), await logger.send('UNSUBSCRIBE'));
    for (const reply of replies) assert.ok(reply.includes(`$${stored.length}\r\n`), reply);
  });

  await t.test('Sentinel master names are private across nodes', async () => {
    await a.send('SENTINEL', 'MASTER', 'shop');
    const [own, neighbor] = await Promise.all([login(leader, 'a'), login(leader, 'b')]);
    await eventually('the name arrives', async () => (await own.send('SENTINEL', 'MASTERS')).includes('shop'));
    await admin.send('SENTINEL', 'MASTER', 'shop');
    const replies = await sendAll(neighbor, [
      ['SENTINEL', 'MASTERS'],
      ['INFO', 'sentinel'],
      ['EVAL', "return redis.pcall('sentinel', 'masters')", 0],
    ]);
    assert.match(replies[0]!, /mymaster/);
    assert.doesNotMatch(replies.join(''), /shop/);
  });

  await t.test("a tracked key is invalidated through REDIRECT, also after a neighbor's FLUSHDB", async () => {
    const target = await login(follower, 'a');
    const id = (await target.send('CLIENT', 'ID')).slice(1, -2);
    await target.send('SUBSCRIBE', '__redis__:invalidate');
    await login(follower, 'a', ['CLIENT', 'TRACKING', 'ON', 'REDIRECT', id], ['GET', 'tracked']);
    await login(follower, 'b', ['SELECT', 1], ['SET', 'tracked', 1], ['FLUSHDB']);
    await login(follower, 'a', ['SET', 'tracked', 1]);
    await eventually('it arrives', async () => {
      const reply = await target.send('PING');
      return reply === `*3\r\n${bulk('message')}${bulk('__redis__:invalidate')}*1\r\n${bulk('tracked')}`;
    });
  });

  await t.test("an expiry is announced under the tenant's own database number", async () => {
    const subscriber = await login(follower, 'a', ['CONFIG', 'SET', 'notify-keyspace-events', 'Ex']);
    await subscriber.send('PSUBSCRIBE', '__keyevent@*');
    await login(follower, 'a', ['SELECT', 1], ['SET', 'brief', 1, 'PX', 1]);
    assert.ok((await subscriber.next()).endsWith(`${bulk('__keyevent@1__:expired')}${bulk('brief')}`));
  });

  await t.test('a rejected SELECT closes the connection, and nothing behind it runs', async () => {
    for (const calls of [
      [['SELECT', 2]],
      [['SELECT', 'x']],
      [['SELECT']],
      [['MULTI'], ['SELECT', 2], ['FLUSHDB'], ['EXEC']],
    ]) {
      const replies = await sendAll(await login(follower, 'a'), [...calls, ['FLUSHDB']]);
      assert.match(replies.join(''), /^(\+OK\r\n)?-ERR [^\r]*\r\n(\(closed\))+$/);
    }
    const cache = new Redis(follower.rpcPort, { password: tokenOf('a'), db: 2, maxRetriesPerRequest: 1 });
    const failing = once(
      cache.on('error', () => {}),
      'error',
    );
    await assert.rejects(cache.flushdb());
    cache.disconnect();
    assert.match(String(await failing), /this token has databases 0 to 1/);
    const body = JSON.stringify([['SELECT', 2], ['FLUSHDB']]);
    assert.equal((await http(follower.rpcPort, 'POST', '/-/redis/pipeline', { ...as('a'), body })).status, 400);
    assert.equal(await a.send('GET', 'who'), bulk('a'));
    assert.deepEqual((await sendAll(await login(follower, 'unconfined'), [['SELECT', 99], ['PING']]))[1], '+PONG\r\n');
  });

  await t.test('AUTH changes the tenant only after RESET', async () => {
    const wire = await login(follower, 'a');
    for (const name of ['b', 'admin'])
      assert.match(await wire.send('AUTH', tokenOf(name)), /^-NOPERM .* send RESET first/);
    assert.equal(await wire.send('AUTH', tokenOf('rotated')), '+OK\r\n');
    const replies = await sendAll(wire, [['RESET'], ['GET', 'who'], ['AUTH', tokenOf('b')], ['GET', 'who']]);
    assert.match(replies[1]!, /^-NOAUTH/);
    assert.equal(replies[3], bulk('b'));
  });

  await t.test('HTTP and gRPC reject the token, except for Redis commands', async () => {
    for (const path of ['/who', '/-/keys', '/-/watch?prefix=', '/-/status', '/-/overview', '/-/memory', '/-/metrics'])
      assert.equal((await http(follower.rpcPort, 'GET', path, as('viewer'))).status, 403, path);
    await using client = new Client({ address, token: tokenOf('a'), timeoutMs: 60_000 });
    await assert.rejects(client.get('who'), { code: 'forbidden' });
    assert.deepEqual(JSON.parse((await http(follower.rpcPort, 'GET', '/-/redis/get/who', as('a'))).text), {
      result: 'a',
    });
  });

  await t.test("an operator sees each application's databases, memory and slow keys", async () => {
    await admin.send('SLOWLOG', 'RESET');
    await login(leader, 'a', ['SELECT', 1], ['SET', 'report', 'x'.repeat(2 ** 21)]);
    assert.ok((await admin.send('SLOWLOG', 'GET', '-1')).includes(bulk('report')));
    const { stdout } = await run(process.execPath, [
      clientBin,
      '--addr',
      `127.0.0.1:${leader.rpcPort}`,
      '--token',
      tokenOf('admin'),
      '--timeout=60s',
      'callers',
    ]);
    assert.match(stdout, /^a +write +- +3,4 +2\.0 MiB /m);
    assert.match(stdout, /^SECRET +write +- +5,6 +\d+ B /m);
    assert.match(stdout, /^unconfined +write +- +- +- /m);
  });

  await t.test('a changed db= closes only the connections of its token', async () => {
    writeTokens('3');
    await eventually('it is closed', async () => (await a.send('PING')) === '(closed)');
    assert.equal(await b.send('GET', 'who'), bulk('b'));
    assert.match(await (await login(follower, 'a')).send('SELECT', '1'), /this token has only database 0/);
  });
});
