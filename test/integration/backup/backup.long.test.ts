import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { eventually, onlyInFullRun, s3Env, startRealS3 } from '#testing';
import { Cluster, clientBin, http, Node, run } from '../support/harness.ts';
import { type BackedNode, Site } from './backed-node.ts';

/** Adds numbers to a set until a write fails. Resolves with those that were acknowledged. */
async function writeUntilRefused({ redis }: BackedNode, from: number): Promise<string[]> {
  const acknowledged: string[] = [];
  for (let n = from; await redis.sadd('set', n).catch(() => 0); n++) acknowledged.push(`${n}`);
  return acknowledged;
}

async function assertHas({ redis }: BackedNode, acknowledged: readonly string[]): Promise<void> {
  const members = new Set(await redis.smembers('set'));
  assert.deepEqual(
    acknowledged.filter((one) => !members.has(one)),
    [],
  );
}

test('a new node has the data, times, functions and limits of one that has stopped, and an idle one uploads nothing', async (t) => {
  const site = await Site.open(t);
  const old = await site.start('old', { maxBytes: '3gb', backupIntervalMs: 3_600_000 });
  assert.deepEqual(await old.redis.config('GET', 'eviction'), ['eviction', 'none']);
  await old.redis.config('SET', 'eviction', 'sieve');
  await old.redis.set('lasting', 'v', 'EX', 1_000);
  await old.redis.xadd('stream', '1-1', 'f', 'v');
  await old.redis.call('FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() return 7 end)");
  await old.stop();

  const next = await site.start('next');
  assert.match(next.log, /restored the state of \S+ from s3:\/\/bucket\/p\n/);
  assert.ok((await next.redis.ttl('lasting')) > 800);
  assert.deepEqual([await next.redis.xlen('stream'), await next.redis.call('FCALL', 'f', 0)], [1, 7]);
  assert.deepEqual(await next.redis.config('GET', 'maxmemory'), ['maxmemory', `${3 * 2 ** 30}`]);
  assert.deepEqual(await next.redis.config('GET', 'eviction'), ['eviction', 'sieve']);
  await next.saved();
  await eventually('it only looks for a successor', () =>
    site.s3.calls.slice(-10).every(({ method }) => method === 'GET'),
  );
  await next.stop();

  const smaller = await site.start('smaller', { maxBytes: '64mb', eviction: 'none' });
  assert.deepEqual(await smaller.redis.config('GET', 'maxmemory'), ['maxmemory', `${2 ** 26}`]);
  assert.equal(await smaller.redis.dbsize(), 2);
  assert.doesNotMatch(smaller.log, /no effect/);
});

test('a node does not start if the storage refuses, ignores conditions or is damaged, and leaves the old one alone', async (t) => {
  const site = await Site.open(t);
  const old = await site.start('old');
  await old.redis.set('k', 'v');
  await old.saved();
  site.cutOff('refused');
  await assert.rejects(site.start('refused'), /cannot start from the backup: .*403/);
  site.s3.ignoresConditions = true;
  await assert.rejects(site.start('careless'), /ignores If-None-Match/);
  site.s3.ignoresConditions = false;
  site.s3.objects.set('p/log/0000000000000002', Buffer.from('cut'));
  await assert.rejects(site.start('damaged'), /log\/0+2 is truncated or corrupt.*The state at \S+ is intact/);
  assert.equal(await old.redis.set('k', 'w'), 'OK');
});

test('a cluster of three hands over every acknowledged write, although its leader changes during uploads', async (t) => {
  const site = await Site.open(t);
  const old = await site.cluster('old');
  const startMs = performance.now();
  const writing = Promise.all(old.map((node, at) => writeUntilRefused(node, at * 1e9)));
  // The storage keeps a record of the leader until another node leads and has taken its place.
  for (let round = 0; round < 2; round++) {
    const leader = await eventually('a leader', () => old.find(({ leads }) => leads));
    await new Promise<void>((resolve) => {
      site.s3.fault = async ({ method, key }) => {
        if (method !== 'PUT' || !key.includes('/log/')) return undefined;
        site.s3.fault = () => undefined;
        await leader.transferLeadership();
        await eventually('the next leader uploads', () => site.s3.objects.has(key));
        resolve();
        return undefined;
      };
    });
  }
  // A follower keeps its entries for ten seconds.
  if (performance.now() - startMs < 10_000) for (const { log } of old) assert.doesNotMatch(log, /uploaded a snapshot/);
  else t.diagnostic('the changes of the leader took so long that snapshots were allowed');

  // The leader that has sealed the log cannot upload the rest. Its successor must, and must take no write.
  const sealer = (): BackedNode | undefined => old.find(({ log }) => log.includes('no longer accepts writes'));
  site.s3.fault = ({ method, headers }) =>
    method === 'PUT' && headers.authorization!.includes(`=${sealer()?.id}/`) ? 403 : undefined;
  const starting = site.cluster('new');
  const acknowledged = (await writing).flat();
  await eventually('the log is sealed', () => /the backup fails|has taken over/.test(sealer()?.log ?? ''));
  if (!sealer()!.isHandedOver) await sealer()!.transferLeadership();
  for (const node of old)
    await assert.rejects(node.redis.set('late', 'v'), /no longer accepts writes|has taken over|no leader/);
  const next = await starting;
  await assertHas(next[2]!, acknowledged);
  await eventually('all old nodes have given way', () =>
    old.every((node) => node.isHandedOver && !node.server.isReady),
  );
  await assert.rejects(old[0]!.redis.get('k'), /another cluster has taken over/);

  await Promise.all(old.map((node) => node.stop()));

  // The last node that stops uploads the rest.
  await next[1]!.redis.sadd('set', 'last');
  await Promise.all(next.map((node) => node.stop()));
  await assertHas(await site.start('third', { backupTakeoverMs: 100 }), [...acknowledged, 'last']);
});

test('a node that does not answer is replaced, can no longer upload, and finds out', async (t) => {
  const site = await Site.open(t);
  const old = await site.start('old');
  await old.redis.set('saved', 'v');
  await old.saved();
  site.cutOff('old');
  await eventually('uploads fail', async () => (await old.redis.incr('n')) && old.statuses.at(-1)?.error);
  await old.redis.set('lost', 'v');
  const next = await site.start('next', { backupTakeoverMs: 100 });
  assert.match(next.log, /did not shut down cleanly/);
  assert.ok(next.server.status().revision > old.server.status().revision);
  site.cutOff();
  await eventually('the old node gives way', () => old.isHandedOver);
  assert.deepEqual([old.events, next.events], [['handed-over', 'writes-lost'], ['writes-lost']]);
  assert.match(old.log, /the last writes of this cluster are not in the backup/);
  await Promise.all([old.stop(), next.stop()]);
  assert.deepEqual(await (await site.start('third')).redis.mget('saved', 'lost'), ['v', null]);
});

test('a node takes writes again if its successor does not come', async (t) => {
  const site = await Site.open(t);
  const old = await site.start('old', { backupTakeoverMs: 100 });
  site.s3.fault = ({ method, key, headers }) =>
    method === 'PUT' && key.includes('/log/') && headers.authorization!.includes('=next/') ? 403 : undefined;
  await assert.rejects(site.start('next'), /403/);
  await eventually('it goes on', () => old.log.includes('accepting writes again'));
  await eventually('a write succeeds', () => old.redis.set('k', 'v'));
  assert.equal(await (await site.start('third')).redis.get('k'), 'v');
});

test('a storage that hangs delays no write, its age shows, and a snapshot replaces the entries that did not fit', async (t) => {
  const site = await Site.open(t);
  const node = await site.start('node');
  let release = (): void => {};
  const released = new Promise<undefined>((resolve) => (release = () => resolve(undefined)));
  site.s3.fault = () => released;
  for (let n = 1; n <= 80; n++) await node.redis.set('large', Buffer.alloc(2 ** 20, n));
  await eventually('the age is reported', () => (node.statuses.at(-1)?.ageMs ?? 0) > 100);
  assert.ok(Number(/^dcache_backup_age_seconds (.*)$/m.exec((await node.server.metrics()).text)![1]) > 0.1);
  release();
  await node.saved();
  assert.match(node.log, /no longer has the entries/);
  assert.ok([...site.s3.objects.values()].reduce((sum, { length }) => sum + length, 0) < 40 * 2 ** 20);
  assert.equal((await (await site.start('next')).redis.getBuffer('large'))![0], 80);
});

test('BGSAVE adds a snapshot, LASTSAVE follows it, and old objects go', async (t) => {
  const site = await Site.open(t);
  const leader = await site.start('leader', { bootstrap: true, backupRetentionMs: 1_000 });
  const { redis } = await site.start('follower', { join: [leader.addr] });
  await redis.set('k', 'v');
  await leader.saved();
  const before = await redis.lastsave();
  await eventually('a second has passed', async () => Number((await redis.time())[0]) > before);
  assert.equal(await redis.bgsave(), 'Background saving started');
  await eventually('LASTSAVE changes', async () => (await redis.lastsave()) > before);
  await leader.redis.set('k', 'w');
  await eventually('the first record is deleted', () => !site.s3.objects.has('p/log/0000000000000001'));
  assert.deepEqual([site.count('snapshots'), site.count('parts')], [1, 1]);
  assert.match(await redis.info('persistence'), /rdb_last_bgsave_status:ok/);
  assert.equal(await (await site.start('next')).redis.get('k'), 'w');
  await assert.rejects((await site.start('plain', { backup: '' })).redis.bgsave(), /start the node with --backup/);
});

test('INFO shows a failed BGSAVE until the next snapshot, although the backup works', async (t) => {
  const site = await Site.open(t);
  const node = await site.start('node');
  const shows = async (status: string): Promise<boolean> =>
    (await node.redis.info('persistence')).includes(`rdb_last_bgsave_status:${status}`);
  await node.saved();
  site.cutOff('node');
  await node.redis.bgsave();
  await eventually('BGSAVE has failed', () => node.log.includes('will not be retried'));
  site.cutOff();
  await eventually('the backup works', () => node.server.overview().backup?.error === undefined);
  assert.ok(await shows('err'));
  await node.redis.bgsave();
  await eventually('BGSAVE has succeeded', () => shows('ok'));
});

test('a leader repeats a failed snapshot without any write', { skip: onlyInFullRun }, async (t) => {
  const site = await Site.open(t);
  const node = await site.start('node');
  await node.saved();
  const attempts = new Set<string>();
  site.s3.fault = ({ method, key }) => {
    if (method !== 'PUT' || !key.includes('parts/')) return undefined;
    return attempts.add(key).size <= 5 ? 403 : undefined;
  };
  await node.redis.bgsave();
  await eventually('the sixth attempt has begun', () => attempts.size > 5);
  await eventually('the backup works', () => node.server.overview().backup?.error === undefined);
});

test('the data of a disk gets into a new backup, is never replaced, and a restored state gets onto a disk', async (t) => {
  const site = await Site.open(t);
  const disk = (name: string) => ({ inMemory: false, dataDir: join(site.folder, name) });
  const plain = await site.start('a', { ...disk('a'), backup: '' });
  await plain.redis.set('k', 'of the disk');
  await plain.stop();
  const first = await site.start('a', disk('a'));
  await first.saved();
  await first.stop();

  // A copy of the disk does not overwrite the later history of its cluster.
  cpSync(disk('a').dataDir, disk('copy').dataDir, { recursive: true });
  const again = await site.start('a', disk('a'));
  await again.redis.set('later', 'v');
  await again.stop();
  const copy = await site.start('a', disk('copy'));
  assert.match(copy.log, /has a diverged timeline.*replaced cluster to \S+copy.replaced-/s);
  assert.equal(await copy.redis.get('later'), 'v');
  await copy.stop();

  await (await site.start('c', { ...disk('c'), backup: '' })).stop();
  await assert.rejects(site.start('c', disk('c')), /contains the backup of cluster.*nothing was changed/);
  await (await site.start('b', { ...disk('b'), backupTakeoverMs: 100 })).stop();
  site.cutOff('b');
  const restarted = await site.start('b', disk('b'));
  assert.deepEqual(await restarted.redis.mget('k', 'later'), ['of the disk', 'v']);
  assert.match(restarted.log, /starting from local data/);
});

test('dcache-client lists and checks a backup, and restores the state before a FLUSHALL', async (t) => {
  const site = await Site.open(t);
  const [url, other] = ['p', 'other'].map((name) => site.s3.url(name)) as [string, string];
  const node = await site.start('node');
  const cli = (...args: string[]) =>
    run(process.execPath, [clientBin, '--addr', node.server.rpcAddr, ...args], { env: s3Env });
  await node.redis.hset('user', 'name', 'Ada');
  const { stampMs } = node.server.status();
  const at = new Date(stampMs).toISOString();
  await eventually('time passes', async () => (await node.redis.incr('n')) && node.server.status().stampMs > stampMs);
  await node.redis.flushall();
  await node.redis.set('later', 'v');
  await node.saved();

  const [list, check, nothing, vague, kept, keptPlace] = await Promise.all([
    cli('backup-list', url),
    cli('backup-check', url, '--json'),
    cli('backup-check', other),
    cli('backup-restore', url, '--at', '2030-01-31 14:05'),
    cli('backup-restore', url, '--at', at),
    cli('backup-restore', url, '--to', url),
  ]);
  assert.match(list.stdout, /^\S+Z {2}snapshot .*\n\S+Z {2}latest .*is running or has crashed\n$/);
  assert.deepEqual([JSON.parse(check.stdout).entries, check.code], [1, 0]);
  assert.deepEqual([nothing.code, vague.code, kept.code, keptPlace.code], [3, 2, 4, 4]);
  assert.match((await cli('backup-restore', url, '--at', at, '--replace')).stdout, /^the state at \S+: restored/);
  assert.deepEqual([await node.redis.hget('user', 'name'), await node.redis.get('later')], ['Ada', null]);

  // Without a port for the client, the restore goes through the storage. It also leads around damage.
  await node.redis.flushall();
  // A running writer would find the damage, and repair it with a snapshot.
  await node.stop();
  site.s3.objects.set([...site.s3.objects.keys()].findLast((key) => key.includes('/log/'))!, Buffer.from('cut'));
  const damaged = await cli('backup-check', url);
  assert.match(damaged.stderr, /is truncated or corrupt.*backup-restore --at \S+/);
  assert.equal(damaged.code, 1);
  const folder = pathToFileURL(join(site.folder, 'restored')).href;
  assert.equal((await cli('backup-restore', url, '--at', at, '--to', folder)).code, 0);
  const copy = await site.start('copy', { backup: folder });
  assert.equal(await copy.redis.hget('user', 'name'), 'Ada');
  await copy.redis.del('user');
  assert.equal((await cli('backup-restore', url, '--at', at, '--to', folder, '--replace')).code, 0);
  await eventually('the writer goes on from that state', () => copy.events.includes('resumed'));
  assert.equal(await (await site.start('last', { backup: folder })).redis.hget('user', 'name'), 'Ada');
});

test('three processes keep their data when two of them are killed, and lose only the last writes when all are', {
  skip: onlyInFullRun,
}, async (t) => {
  const site = await Site.open(t);
  const program = (['MINIO_SERVER', 'SEAWEEDFS_SERVER'] as const).find((name) => process.env[name]);
  const s3 = program && (await startRealS3(program));
  Object.assign(process.env, s3Env);
  const url = s3?.url('p') ?? pathToFileURL(join(site.folder, 'backup')).href;
  const flags = [
    '--backup',
    url,
    '--backup-interval',
    '100ms',
    '--backup-takeover',
    '500ms',
    '--bootstrap-expect',
    '3',
  ];
  const nodes = await Promise.all(['a', 'b', 'c'].map((name) => Node.create(name, flags)));
  const cluster = new Cluster(nodes);
  t.after(() => cluster.destroy().then(() => s3?.stop()));
  const restart = async (killed: readonly Node[]): Promise<void> => {
    await Promise.all(killed.map((node) => node.kill()));
    for (const node of killed) node.start('--join', nodes.map(({ serfAddress }) => serfAddress).join());
    await eventually('the cluster has formed', () => cluster.formed(3).then(() => true), 120_000);
  };
  await restart(nodes);
  assert.ok((await nodes[0]!.set('first', 'v')).status < 300);
  await cluster.converged();
  const [survivor] = await cluster.followers();
  await restart(nodes.filter((node) => node !== survivor));
  await eventually('a write succeeds', async () => (await survivor!.set('second', 'v')).status < 300);
  await eventually('the backup is complete', async () => {
    const { text } = await http((await cluster.leader()).rpcPort, 'GET', '/-/metrics');
    return /^dcache_backup_age_seconds 0$/m.test(text);
  });
  await restart(nodes);
  for (const node of nodes)
    assert.deepEqual([(await node.get('first')).text, (await node.get('second')).text], ['v', 'v']);
});
