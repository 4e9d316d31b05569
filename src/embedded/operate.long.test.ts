import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import express from 'express';
import { Redis } from 'ioredis';
import { silentLogger } from '#base';
import { eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { ConsoleLogger } from './console-logger.ts';
import { type EmbeddedOptions, embedRedis as embedUnpacked } from './index.ts';
import { Application } from './test/application.ts';
import { embedRedis } from './test/embedded.ts';

const secret = 'the-secret-of-the-application';
const headers = { authorization: `Bearer ${secret}` };
const folders = temporaryDirectory('dcache-operate-');

async function start(t: TestContext, options: EmbeddedOptions) {
  const redis = await embedRedis({ logger: silentLogger, drainMs: 0, ...options });
  const client = new Redis(redis.url, { maxRetriesPerRequest: null }).on('error', () => {});
  const stop = (): Promise<void> => {
    client.disconnect();
    return redis.stop();
  };
  t.after(stop);
  return { redis, client, stop };
}

test('a fixed port moves with the node to the next user of its folder', async (t) => {
  const options = { dataDir: join(folders, 'port'), port: await freePort() };
  const [first, second] = [await start(t, options), await start(t, options)];
  for (const { redis } of [first, second])
    assert.equal(redis.url, `redis://default:${first.redis.password}@127.0.0.1:${options.port}`);
  await second.client.set('job', '1');
  await assert.rejects(embedRedis({ port: options.port }), { code: 'address-in-use', message: /\(port\) is in use/ });
  for (const port of [-1, 65_536, 1.5, Number.NaN]) await assert.rejects(embedRedis({ port }), /^\w+: port must be /);
  await first.stop();
  assert.equal(await second.client.get('job'), '1');
});

test('the users of a folder keep their different ports, whichever of them runs the node', async (t) => {
  const dataDir = join(folders, 'ports');
  const all = [];
  for (const port of [0, await freePort(), await freePort()]) all.push(await start(t, { dataDir, port }));
  for (let count = 0; all.length > 0; await all.shift()!.stop())
    for (const { client } of all) assert.equal(await client.incr('count'), ++count);
});

test('host opens the port at another address, for clients with the secret', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const options = { dataDir: join(folders, 'host'), port: await freePort(), secret };
  const ping = async (host: string, password = secret): Promise<string> => {
    const client = new Redis({
      host,
      port: options.port,
      password,
      retryStrategy: () => null,
      enableReadyCheck: false,
    });
    return client
      .on('error', () => {})
      .ping()
      .finally(() => client.disconnect());
  };
  await assert.rejects(embedRedis({ host: '0.0.0.0', port: options.port }), /set a secret/);
  await assert.rejects(embedRedis({ host: '0.0.0.0', secret }), /host requires port/);
  await assert.rejects(embedRedis({ ...options, host: '0.0.0.0:6379' }), /without a port/);
  const first = await start(t, options);
  await assert.rejects(ping('127.0.0.2'), /closed/);
  await start(t, { ...options, host: '0.0.0.0' });
  assert.deepEqual([await ping('127.0.0.1'), await ping('127.0.0.2')], ['PONG', 'PONG']);
  await first.stop();
  await eventually('the second one has the port', () => ping('127.0.0.2').catch(() => false));
  await assert.rejects(ping('127.0.0.2', ''), /NOAUTH/);
});

test('each user of a folder gets the status and the metrics of the node, until it stops', async (t) => {
  const dataDir = join(folders, 'status');
  const users = [await start(t, { dataDir }), await start(t, { dataDir })];
  await users[0]!.client.set('job', '1');
  for (const { redis } of users) {
    await eventually('it is ready', async () => (await redis.status()).entries === 1);
    await eventually('it has metrics', async () => {
      const metrics = await redis.metrics().catch(() => '');
      assert.doesNotMatch(metrics, /^(process|nodejs)_/m);
      return /^dcache_request_duration_seconds_count\{protocol="resp",verb="set"\} 1$/m.test(metrics);
    });
  }
  await users[0]!.stop();
  assert.deepEqual(await users[0]!.redis.status(), { isReady: false });
  await assert.rejects(users[0]!.redis.metrics(), /has stopped/);
  await eventually('the other one has taken over', async () => (await users[1]!.redis.status()).isReady);
});

test('an instance without a majority is not ready', async (t) => {
  const peers = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const other = new Application(t, { peers, expect: 2, listen: peers[1], secret });
  const { redis } = await start(t, { peers, expect: 2, listen: peers[0], secret });
  await other.ready();
  await eventually('both vote', async () => {
    const { isReady, servers = [] } = await redis.status();
    return isReady && servers.filter(({ voteStatus }) => voteStatus === 'Voter').length === 2;
  });
  await other.signal('SIGKILL');
  await eventually('it says so', async () => {
    const { isReady, id } = await redis.status();
    return !isReady && id !== undefined;
  });
});

test('an application serves the web UI and the metrics under its own path, with the secret', async (t) => {
  const { redis } = await start(t, { http: true, secret });
  const app = express().use(express.json()).use('/admin', redis.nodeHandler('/admin/redis'));
  const server = createServer(app.get('/admin/redis2', (_, response) => void response.send('own'))).listen(
    0,
    '127.0.0.1',
  );
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const base = `http://127.0.0.1:${port}/admin/redis`;
  const handler = redis.fetchHandler('/admin/redis/');
  const ways: ((url: string, init?: RequestInit) => Promise<Response>)[] = [
    (url, init) => fetch(url, { redirect: 'manual', ...init }),
    (url, init) => handler(new Request(url, init)),
  ];
  for (const [at, ask] of ways.entries()) {
    for (const url of [base, `${base}/`])
      assert.equal(new URL((await ask(url)).headers.get('location')!, url).href, `${base}/ui`);
    const links = [...(await (await ask(`${base}/ui`)).text()).matchAll(/(?:src|href)="([^"#]+)"/g)];
    assert.ok(links.length > 3);
    for (const [, link] of links) {
      const response = await ask(new URL(link!, `${base}/ui`).href, { headers });
      assert.ok(response.ok && (await response.text()) !== '', link);
    }
    for (const path of ['metrics', 'status', 'overview', 'redis/flushall'])
      assert.equal((await ask(`${base}/${path}`)).status, 401, path);
    const own = { ...headers, origin: 'https://shop.example', 'content-type': 'application/json' };
    const counted = await ask(`${base}/redis/pipeline`, { method: 'POST', headers: own, body: '[["INCR","n"]]' });
    assert.deepEqual(await counted.json(), [{ result: at + 1 }]);
  }
  assert.equal(await (await fetch(`${base}2`)).text(), 'own');
  const [outside] = await once(get({ host: '127.0.0.1', port, path: '/admin/redis/../n', headers }), 'response');
  assert.equal(outside.resume().statusCode, 404);
  await redis.stop();
  for (const ask of ways) assert.equal((await ask(`${base}/ready`)).status, 503);
});

test('an application cannot serve the web UI without a secret', async (t) => {
  const [open, plain] = [await start(t, { http: true }), await start(t, { secret })];
  assert.throws(() => open.redis.nodeHandler('/redis'), /requires the secret option/);
  assert.throws(() => plain.redis.fetchHandler('/redis'), /requires http/);
  assert.throws(() => plain.redis.nodeHandler('redis'), /path must be .*, got "redis"/);
});

test('three rolling deployments change the secret of instances in memory, and keep the data', {
  skip: onlyInFullRun,
}, async (t) => {
  const next = 'the-next-secret-of-the-application';
  const peers = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const startAt = (at: number, secrets: EmbeddedOptions['secret'], expect: number) =>
    start(t, { peers, expect, listen: peers[at], secret: secrets, signal: AbortSignal.timeout(60_000) });
  const instances = await Promise.all(peers.map((_, at) => startAt(at, secret, 2)));
  let count = await instances[0]!.client.incr('n');
  for (const secrets of [
    [secret, next],
    [next, secret],
    [next, undefined],
  ])
    for (const at of peers.keys()) {
      await instances[at]!.stop();
      instances[at] = await startAt(at, secrets, 0);
      assert.equal(instances[at].redis.password, secrets[0]);
      for (const { client } of instances) assert.equal(await client.incr('n'), ++count);
      const auth = instances[at].client.auth(secrets[1] ?? secret);
      await (secrets[1] ? auth : assert.rejects(auth, /WRONGPASS/));
    }
});

test('a warning on the console has its facts', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {});
  const { client } = await start(t, { logger: undefined });
  const line =
    /^dcache: detected a slow request \(protocol=resp verb=eval key=cart:\* ms=[\d.]+ address=\S+ token=default bytes=\d+ cause=\w+ at=\d{4}-\S+Z\)$/;
  const lines = (): string[] => warn.mock.calls.map(({ arguments: [text] }) => String(text));
  for (let rounds = 1e6; !lines().some((text) => text.includes('verb=eval')); rounds *= 2)
    await client.eval('for _ = 1, tonumber(ARGV[1]) do end', 1, 'cart:\n7', rounds);
  assert.match(lines().find((text) => text.includes('verb=eval'))!, line);
  new ConsoleLogger().warn({ name: 'two\nlines' }, 'a field');
  assert.match(lines().at(-1)!, /^dcache: a field \(name=\S*two\S+lines\S* at=\S+\)$/);
});

test('the wait for another instance prints nothing, unless it is long or in vain', {
  skip: onlyInFullRun,
  timeout: 180_000,
}, async (t) => {
  const realTimeout = setTimeout;
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const printed = t.mock.method(console, 'warn', () => {}).mock;
  // The packed module has its own copy of this class.
  const logged = t.mock.method(ConsoleLogger.prototype, 'warn').mock;
  const isPrinted = (): boolean => printed.calls.some(({ arguments: [text] }) => /cannot reach any peer at/.test(text));
  for (const end of ['met', 'long', 'aborted']) {
    for (const mock of [printed, logged]) mock.resetCalls();
    const peers = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
    const abort = new AbortController();
    const startAt = (at: number) =>
      embedUnpacked({ peers, expect: 2, listen: peers[at], secret, signal: abort.signal });
    const starts = [startAt(0)];
    while (logged.callCount() === 0) await new Promise((resolve) => realTimeout(resolve, 20));
    assert.ok(!isPrinted());
    if (end === 'long') t.mock.timers.tick(10_000);
    assert.equal(isPrinted(), end === 'long');
    if (end === 'met') starts.push(startAt(1));
    else abort.abort();
    const results = await Promise.allSettled(starts);
    await Promise.all(results.map((result) => result.status === 'fulfilled' && result.value.stop()));
    assert.equal(isPrinted(), end !== 'met');
  }
});

test('a data folder hides from git, unless it has files of the user, and a restart writes no JSON', async (t) => {
  const project = join(folders, 'project');
  mkdirSync(join(project, 'mixed'), { recursive: true });
  writeFileSync(join(project, 'mixed/seed.sql'), '');
  execFileSync('git', ['init', '-q', project]);
  for (const name of ['data', 'mixed']) await start(t, { dataDir: join(project, name) });
  assert.equal(execFileSync('git', ['status', '--porcelain'], { cwd: project, encoding: 'utf8' }), '?? mixed/\n');
  assert.deepEqual(
    readdirSync(join(project, 'data')).filter((name) => name.endsWith('.json')),
    ['dcache.json'],
  );
});
