import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { clientBin, eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { Application } from './test/application.ts';

const secret = 'a-secret-of-all-instances';

const root = temporaryDirectory('dcache-failover-');
const newDirectory = (): string => mkdtempSync(join(root, 'd'));
const newBackup = (): string => pathToFileURL(newDirectory()).href;

const discovered = () =>
  ({ backup: newBackup(), discovery: 'backup', secret: 's'.repeat(16), advertise: '127.0.0.1' }) as const;
const reportsLoss = "redis.on('data-lost', () => console.log('event data-lost'));";

/** A client that fails if its connection is closed. */
async function connectOnce(t: TestContext, application: Application): Promise<Redis> {
  const client = new Redis(await application.ready(), { retryStrategy: () => null });
  t.after(() => client.disconnect());
  return client;
}

/** A second instance that has given its vote away, so that it can only fail over by restoring the backup. */
async function startLearner(
  t: TestContext,
  options: ConstructorParameters<typeof Application>[1],
): Promise<Application> {
  const report = 'setInterval(async () => console.log(JSON.stringify((await redis.status()).servers)), 100)';
  const learner = new Application(t, options, `${reportsLoss} process.on('SIGTERM', () => ${report});`);
  await learner.ready();
  learner.send('SIGTERM');
  await eventually('it is a learner', () => learner.output.includes('Nonvoter'));
  return learner;
}

for (const role of ['leader', 'follower'])
  test(`two instances that start together find each other, and one serves on when the ${role} is killed`, {
    skip: role === 'follower' && onlyInFullRun,
  }, async (t) => {
    const options = discovered();
    const both = [1, 2].map(() => new Application(t, { ...options, dataDir: newDirectory() }, reportsLoss));
    await Promise.all(both.map((one) => one.call('INCR', 'n')));
    const killed = both.find(({ output }) => output.includes('bootstrapped cluster') === (role === 'leader'))!;
    const survivor = both.find((one) => one !== killed)!;
    const client = await connectOnce(t, survivor);
    await client.watch('n');
    await killed.signal('SIGKILL');
    assert.deepEqual(await client.multi().incr('n').exec(), [[null, 3]]);
    assert.doesNotMatch(killed.output + survivor.output, /requests a handover|fail(s|ing)? over|data-lost/);
  });

test('when the only voter is killed, commands wait on their connections, and a watched transaction fails', {
  skip: onlyInFullRun,
}, async (t) => {
  const options = { ...discovered(), backupTakeoverMs: 3_000 };
  const voter = new Application(t, { ...options, dataDir: newDirectory() });
  await voter.call('SET', 'n', '2');
  const dataDir = newDirectory();
  const streamPort = await freePort();
  const learner = await startLearner(t, { ...options, dataDir, streamPort });
  const client = await connectOnce(t, learner);
  // A worker on another machine uses the port that is closed and opened again.
  const watcher = client.duplicate({ port: streamPort });
  t.after(() => watcher.disconnect());
  await watcher.watch('n');
  await voter.signal('SIGKILL');
  await eventually('the learner probes', () => existsSync(new URL(`${options.backup}/standby`)));
  // The last connection has no ready check and no retries.
  const replies = [client.multi().incr('n').exec(), watcher.multi().set('n', 0).exec(), learner.call('EXISTS', 'n')];
  assert.deepEqual(await Promise.all(replies), [[[null, 3]], null, 1]);
  await eventually('the application is told', () => learner.output.includes('event data-lost'));
  const replaced = readdirSync(dataDir).filter((name) => name.startsWith('replaced'));
  assert.deepEqual(replaced, ['replaced'], 'the backup has all of the old log');
});

test('a voter that was replaced during a pause serves no command from its outdated data', async (t) => {
  const options = { ...discovered(), backupTakeoverMs: 3_000 };
  const voter = new Application(t, options);
  const client = new Redis(await voter.ready()).on('error', () => {});
  t.after(() => client.disconnect());
  await client.set('n', '1');
  const learner = await startLearner(t, options);
  await client.ping();
  voter.send('SIGSTOP');
  await eventually('the learner has failed over', () => learner.output.includes('is serving again'));
  await learner.call('SET', 'n', '10');
  const replies = [client.get('n'), client.incr('n')].map((reply) => reply.then(String, () => 'refused'));
  voter.send('SIGCONT');
  assert.match((await Promise.all(replies)).join(), /^10,11$/);
});

for (const count of [1, 2, 3])
  test(`a script that outlasts the writer's lease runs once, in a cluster of ${count}`, {
    skip: count !== 2 && onlyInFullRun,
  }, async (t) => {
    const options = {
      backup: newBackup(),
      discovery: 'backup',
      secret: 's'.repeat(16),
      advertise: '127.0.0.1',
    } as const;
    const all: Application[] = [];
    while (all.length < count) {
      all.push(new Application(t, { ...options, backupTakeoverMs: 3_000, scriptTimeoutMs: 60_000 }));
      await all.at(-1)!.ready();
    }
    const client = new Redis(await all.at(-1)!.ready(), { retryStrategy: () => null });
    t.after(() => client.disconnect());
    const script = "for i = 1, tonumber(ARGV[1]) do end return redis.call('INCR', KEYS[1])";
    // The loop grows until it takes longer than the lease on this machine.
    for (let run = 1, rounds = 1e7, tookMs = 0; tookMs < 3_000; run++) {
      await client.set('expiring', 1, 'PX', 1_000);
      const startMs = performance.now();
      // KEYS separates the scripts, so the second one can begin while a follower still waits for the renewal.
      const replies = await Promise.all([
        client.eval(script, 1, 'n', rounds),
        client.keys('n'),
        client.eval(script, 1, 'behind', 1),
      ]).catch((error: Error) => error.message);
      assert.deepEqual(replies, [run, ['n'], run], `${replies}\n${all.map(({ output }) => output).join('\n')}`);
      tookMs = performance.now() - startMs;
      rounds = Math.round(rounds * Math.min(10, 4_000 / tookMs));
    }
    for (const { output } of all) assert.doesNotMatch(output, /restored the state|cannot use/);
  });

test('after three applications have crashed, any two of their disks start again', async (t) => {
  const peers = await Promise.all([1, 2, 3].map(async () => `127.0.0.1:${await freePort()}`));
  const options = peers.map((listen) => ({ listen, peers, expect: 3, secret, dataDir: newDirectory() }));
  const crash = "process.on('SIGALRM', () => { throw new Error('crash'); });";
  const first = options.map((one) => new Application(t, one, crash));
  for (const one of first) await one.call('INCR', 'n');
  for (const one of first) await one.call('GET', 'n');
  for (const one of first) assert.equal(await one.signal('SIGALRM'), 1);
  const again = options.slice(0, 2).map((one) => new Application(t, one));
  assert.equal(await again[0]!.call('GET', 'n'), '3');
});

test('a promotion frees the previous store, also in the thread of an accelerated client', async (t) => {
  const options = { backup: newBackup(), backupIntervalMs: 200, drainMs: 0 };
  // Watches the header of the first store, which lives as long as this thread's reader of that store.
  const code = `const { Redis } = await import(${JSON.stringify(import.meta.resolve('ioredis'))});
    let shared;
    const { on } = MessagePort.prototype;
    MessagePort.prototype.on = function (...args) {
      on.call(this, 'message', (message) => { if (message?.store) shared ??= new WeakRef(message.store.header); });
      return on.apply(this, args);
    };
    redis.accelerate(new Redis(redis.url).on('error', () => {}));
    setInterval(() => shared && console.log(shared.deref() ? 'store kept' : 'store freed'), 100);`;
  const old = new Application(t, options, code);
  await eventually('the store is shared', () => old.output.includes('store kept'));
  const command = new Application(t, options);
  await command.ready();
  assert.doesNotMatch(old.output, /store freed/);
  await command.stop();
  await eventually('the old store is freed', () => old.output.includes('store freed'));
});

test('a promotion frees the previous node, although its connections stay open', { skip: onlyInFullRun }, async (t) => {
  const options = { backup: newBackup(), backupIntervalMs: 200, drainMs: 0 };
  const code = `const { countInstances } = await import(${JSON.stringify(import.meta.resolve('./test/count-instances.ts'))});
    process.on('SIGALRM', async () => {
      for (let count; count !== 1; ) console.log('state machines', (count = await countInstances(thread, 'BufferingMachine')));
    });`;
  const findThread = "--import=data:text/javascript,process.once('worker', (one) => (globalThis.thread = one))";
  const old = new Application(t, options, code, '', [findThread]);
  const client = await connectOnce(t, old);
  await client.set('k', 'v');
  const command = new Application(t, options);
  await command.ready();
  await command.stop();
  await eventually('the node is promoted', () => old.output.includes('is serving again'));
  assert.equal(await client.get('k'), 'v');
  old.send('SIGALRM');
  await eventually('only the new state is left', () => old.output.includes('state machines 1'), 120_000);
});

for (const count of [2, 3])
  test(`commands in flight get no error when the leader of ${count} instances is killed`, {
    skip: count === 3 && onlyInFullRun,
  }, async (t) => {
    const options = { ...discovered(), backupTakeoverMs: 3_000 };
    const leader = new Application(t, options);
    await leader.ready();
    const [url] = await Promise.all(Array.from({ length: count - 1 }, () => new Application(t, options).ready()));
    const clients = [1, 2, 3].map(() => new Redis(url!, { maxRetriesPerRequest: null }).on('error', () => {}));
    t.after(() => clients.map((client) => client.disconnect()));
    await Promise.all(clients.map((client) => client.ping()));
    leader.send('SIGSTOP');
    const replies = Promise.all([
      clients[0]!.publish('news', 'x'),
      clients[1]!.set('k', 'v'),
      clients[2]!.eval("return redis.call('set', 'n', 1)", 0),
    ]);
    await leader.signal('SIGKILL');
    assert.deepEqual(await replies, [0, 'OK', 'OK']);
  });

test('an instance that outlasts SIGTERM gives its vote away, so that its kill causes no failover', async (t) => {
  const options = discovered();
  const old = new Application(t, options, "process.on('SIGTERM', () => {});");
  await old.ready();
  const report =
    "setInterval(async () => console.log('servers', JSON.stringify((await redis.status()).servers)), 100);";
  const next = new Application(t, options, report);
  await next.ready();
  old.send('SIGTERM');
  await eventually('the new instance leads', () => next.output.includes('changing cluster membership'));
  await eventually('it is the only voter', () => /changing cluster membership.*Nonvoter/s.test(next.output));
  await old.signal('SIGKILL');
  assert.equal(await next.call('INCR', 'n'), 1);
  assert.doesNotMatch(next.output, /fail(s|ing)? over/);
});

test('pub/sub commands of a standby succeed, because libraries do not await them', async (t) => {
  const options = { backup: newBackup(), backupIntervalMs: 200, drainMs: 0 };
  const old = new Application(t, options);
  const subscriber = new Redis(await old.ready(), { retryStrategy: () => null });
  t.after(() => subscriber.disconnect());
  await subscriber.subscribe('news');
  await new Application(t, options).ready();
  await eventually('the old instance is a standby', () => old.output.includes('is entering standby'));
  await assert.rejects(old.call('GET', 'k'), /LOADING another cluster/);
  assert.equal(await old.call('PUBLISH', 'news', 'x'), 0);
  assert.deepEqual(await Promise.all([subscriber.unsubscribe('news'), subscriber.quit()]), [0, 'OK']);
});

test('a process without a volume waits for the crashed instance that has one, and its log names the way out', {
  skip: onlyInFullRun,
}, async (t) => {
  const options = { ...discovered(), backupTakeoverMs: 1_000 };
  const crashed = new Application(t, { ...options, dataDir: newDirectory() });
  await crashed.call('SET', 'k', 'v');
  await crashed.signal('SIGKILL');
  const command = new Application(t, options);
  const advice = await eventually(
    'it waits',
    () => /dcache-client (backup-restore .*), where URL/.exec(command.output)?.[1],
  );
  assert.doesNotMatch(command.output, /ready at/);
  await promisify(execFile)(process.execPath, [clientBin, ...advice.replaceAll('URL', options.backup).split(' ')]);
  await command.ready();
});
