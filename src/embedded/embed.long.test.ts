import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { inspect, promisify } from 'node:util';
import { Redis } from 'ioredis';
import { silentLogger } from '#base';
import { embeddedModule, eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import type { EmbeddedOptions, EmbeddedRedis } from './index.ts';
import { embedRedis } from './test/embedded.ts';

const secret = 'a-secret/of:all@instances';
const entry = JSON.stringify(embeddedModule);
const ioredis = JSON.stringify(createRequire(import.meta.url).resolve('ioredis'));
const run = promisify(execFile);
const folders = temporaryDirectory('dcache-embedded-');

async function start(t: TestContext, options: EmbeddedOptions): Promise<{ redis: EmbeddedRedis; client: Redis }> {
  const redis = await embedRedis({ logger: silentLogger, drainMs: 0, ...options });
  const client = new Redis(redis.url, { maxRetriesPerRequest: null }).on('error', () => {});
  t.after(() => {
    client.disconnect();
    return redis.stop();
  });
  return { redis, client };
}

/** Runs a module in a process of its own. `ready` resolves with its first output. */
function startProcess(t: TestContext, code: string) {
  const running = run(process.execPath, ['--input-type=module', '-e', code]);
  const ended = running.catch(() => {});
  const kill = (): Promise<unknown> => {
    running.child.kill('SIGKILL');
    return ended;
  };
  t.after(kill);
  const output = once(running.child.stdout!, 'data', { signal: AbortSignal.timeout(60_000) });
  return { ready: output.then(([text]) => String(text).trim()), kill, freeze: () => running.child.kill('SIGSTOP') };
}

test('errors name the options', async () => {
  const wrong: readonly [EmbeddedOptions, RegExp][] = [
    [{ listen: '7946' }, /^listen must be host:port, .* got .7946./],
    [{ listen: '0.0.0.0:7946' }, /give all instances the same secret/],
    [{ listen: '127.0.0.1:7946', peers: 'localhost' }, /^peers requires expect/],
    [{ listen: '127.0.0.1:7946', requirePassword: false }, /^listen requires a secret/],
    [{ expect: 3 }, /requires peers/],
    [{ secret: 'short' }, /^secret must be at least 16/],
    [{ maxBytes: '64 apples' }, /^maxBytes must be .* got "64 apples"/],
  ];
  for (const [options, message] of wrong) await assert.rejects(embedRedis(options), { message });
});

test('a full node evicts nothing, asks for the secret, and keeps its address from a second one', async (t) => {
  const listen = `127.0.0.1:${await freePort()}`;
  const { redis, client } = await start(t, { listen, secret, maxBytes: '2mb' });
  await client.set('job', '1');
  await assert.rejects(async () => {
    for (let n = 0; n < 100; n++) await client.set(`large ${n}`, Buffer.alloc(100_000));
  }, /OOM/);
  assert.equal(await client.get('job'), '1');
  const stranger = new Redis(redis.port, redis.host, { enableReadyCheck: false });
  await assert.rejects(stranger.get('job'), /NOAUTH/).finally(() => stranger.disconnect());
  await assert.rejects(embedRedis({ listen, secret }), { code: 'address-in-use', message: /\(listen\) is in use/ });
});

test('the node serves while the application blocks, and its stop waits for the clients', async (t) => {
  const { redis, client } = await start(t, { drainMs: 60_000 });
  await client.ping();
  const write = `const c = new (require(${ioredis}))(process.argv[1]); c.set('from', 'outside').then(() => c.quit());`;
  execFileSync(process.execPath, ['-e', write, redis.url], { timeout: 60_000 });
  const stopped = redis.stop();
  assert.equal(await client.blpop('empty', 0.3), null);
  assert.equal(await client.get('from'), 'outside');
  await client.quit();
  await stopped;
});

test('a signal ends the wait for other instances', async () => {
  const listen = `127.0.0.1:${await freePort()}`;
  const signal = AbortSignal.timeout(1_000);
  await assert.rejects(embedRedis({ listen, peers: listen, expect: 3, secret, signal, logger: silentLogger }), {
    name: 'TimeoutError',
  });
});

test('users of one folder share a node, and the next one takes it over', async (t) => {
  const dataDir = join(folders, 'shared');
  const first = await start(t, { dataDir, secret });
  const second = await start(t, { dataDir, secret });
  await second.client.set('session', 'kept');
  assert.equal(await first.client.get('session'), 'kept');
  await assert.rejects(embedRedis({ dataDir, secret: `${secret}2` }), /with a different secret/);
  await assert.rejects(embedRedis({ dataDir, secret, listen: '127.0.0.1:0' }), /its own dataDir/);
  await first.redis.stop();
  assert.equal(await second.client.get('session'), 'kept');
});

test('workers of node:cluster share their data without settings, also through a reload and a kill', {
  skip: onlyInFullRun,
}, async () => {
  const program = join(folders, 'workers.mjs');
  writeFileSync(
    program,
    `import cluster from 'node:cluster';
    import { once } from 'node:events';
    import Redis from ${ioredis};
    import { embedRedis } from ${entry};
    if (cluster.isPrimary) {
      const counts = [];
      const fork = async () => { const worker = cluster.fork(); counts.push((await once(worker, 'message'))[0]); return worker; };
      const end = (worker, signal) => { worker.process.kill(signal); return once(worker, 'exit'); };
      const [a, b] = [await fork(), await fork()];
      await end(a, 'SIGINT');
      const c = await fork();
      await end(b, 'SIGKILL');
      const d = await fork();
      await Promise.all([end(c, 'SIGINT'), end(d, 'SIGINT')]);
      console.log(counts.join());
    } else {
      const redis = await embedRedis();
      const client = new Redis(redis.url).on('error', () => {});
      process.on('SIGINT', () => { client.disconnect(); redis.stop().then(() => process.exit()); });
      await client.sadd('workers', process.pid);
      process.send(await client.scard('workers'));
    }`,
  );
  const { stdout } = await run(process.execPath, [program], { env: { TMPDIR: folders } });
  assert.equal(stdout, '1,2,3,4\n');
});

test('the remaining instance is told when the others have lost their memory', async (t) => {
  const peers = [0, 0, 0].map(String);
  for (const at of peers.keys()) peers[at] = `127.0.0.1:${await freePort()}`;
  const options = JSON.stringify({ peers, expect: 3, secret });
  const code = `const { embedRedis } = await import(${entry});
    await Promise.all(${JSON.stringify(peers.slice(1))}.map((listen) => embedRedis({ ...${options}, listen })));
    console.log('ready');`;
  const others = () => startProcess(t, code);
  const before = others();
  const { redis, client } = await start(t, { peers, expect: 3, secret, listen: peers[0] });
  let losses = 0;
  redis.on('data-lost', () => losses++);
  await before.ready;
  await client.set('session', '1');
  // After this read, the survivor has the write, even if it is a follower.
  assert.equal(await client.get('session'), '1');
  assert.equal(losses, 0);
  await before.kill();
  await others().ready;
  await eventually('the loss is reported', () => losses === 1);
  await client.set('next', '1');
  assert.equal(await client.get('session'), '1');
  client.disconnect();
  await redis.stop();
});

/** Instances with folders. The last one runs in a process of its own. `warnings` are those of the others. */
async function startWithFolders(t: TestContext, name: string, count: number) {
  const peers: string[] = [];
  for (let at = 0; at < count; at++) peers.push(`127.0.0.1:${await freePort()}`);
  const optionsOf = (at: number) => ({
    peers,
    expect: count,
    listen: peers[at],
    secret,
    dataDir: join(folders, `${name} ${at}`),
  });
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  const startAt = (at: number) => start(t, { ...optionsOf(at), logger, signal: AbortSignal.timeout(60_000) });
  const startLast = async () => {
    const code = `console.log((await (await import(${entry})).embedRedis(${JSON.stringify(optionsOf(count - 1))})).url);`;
    const started = startProcess(t, code);
    return { ...started, url: await started.ready };
  };
  const [last, ...own] = await Promise.all([startLast(), ...peers.slice(1).map((_, at) => startAt(at))]);
  await own[0]!.client.set('job', '1');
  const stopAt = (at: number): Promise<void> => {
    own[at]!.client.disconnect();
    return own[at]!.redis.stop();
  };
  return { last, warnings, startAt, stopAt, startLast };
}

for (const fault of ['kill', 'freeze'] as const)
  test(`after a ${fault} of one of three instances, another one stays a member and can restart`, {
    skip: fault === 'freeze' && onlyInFullRun,
  }, async (t) => {
    const { last, warnings, startAt, stopAt } = await startWithFolders(t, fault, 3);
    await last[fault]();
    await stopAt(1);
    assert.match(warnings.join(), /remaining a member/);
    assert.equal(await (await startAt(1)).client.get('job'), '1');
  });

test('while one of four instances is down, two others can restart together', { skip: onlyInFullRun }, async (t) => {
  const { last, startAt, stopAt } = await startWithFolders(t, 'together', 4);
  await last.kill();
  await Promise.all([1, 2].map(stopAt));
  for (const { client } of await Promise.all([1, 2].map(startAt))) assert.equal(await client.get('job'), '1');
});

test('the last instance serves alone after the others have stopped, although it crashes before and after that', {
  skip: onlyInFullRun,
}, async (t) => {
  const { last, stopAt, startLast } = await startWithFolders(t, 'last', 3);
  await last.kill();
  // It has another stream port now, which the log may not have yet.
  const moved = await startLast();
  await stopAt(0);
  await stopAt(1);
  await moved.kill();
  const client = new Redis((await startLast()).url);
  t.after(() => client.disconnect());
  assert.equal(await client.incr('job'), 2);
});

test('printing or serializing the result does not show the secret', async (t) => {
  const secret = 'a-secret-that-is-not-printed';
  const redis = await embedRedis({ secret, logger: silentLogger });
  t.after(() => redis.stop());
  assert.equal(redis.password, secret);
  assert.ok(!`${inspect(redis, { depth: 10 })}${JSON.stringify(redis)}`.includes(secret));
});

test('a client takes the result as its options, with the password', async (t) => {
  const redis = await embedRedis({ secret: 'a-secret-that-clients-copy', logger: silentLogger });
  const client = new Redis({ ...redis, maxRetriesPerRequest: 0 });
  t.after(() => {
    client.disconnect();
    return redis.stop();
  });
  assert.equal(await client.incr('a'), 1);
});
