import assert from 'node:assert/strict';
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { eventually } from '#testing';
import { Site } from './backed-node.ts';

describe('a node with a backup', { concurrency: 3 }, () => {
  test('resumes on its ports after each one-off command, and keeps one replaced log', async (t) => {
    const site = await Site.open(t);
    const dataDir = join(site.folder, 'web');
    const web = await site.start('web', { inMemory: false, dataDir, redisPort: 0 });
    const ports = [web.server.rpcAddr, { ...web.server.redisPorts }];
    // A program may monitor its server at any moment.
    const monitor = setInterval(() => {
      web.server.overview();
      assert.deepEqual([web.server.rpcAddr, web.server.redisPorts], ports);
    }, 5);
    t.after(() => clearInterval(monitor));
    for (const round of [1, 2]) {
      await web.redis.incr('n');
      const command = await site.start('command');
      await command.redis.incr('n');
      await command.stop();
      await eventually('it resumes', () => web.events.length === 2 * round && web.redis.status === 'end');
      await web.redis.connect();
    }
    assert.deepEqual(web.events, ['handed-over', 'resumed', 'handed-over', 'resumed']);
    assert.deepEqual([await web.redis.get('n'), web.server.rpcAddr, web.server.redisPorts], ['4', ...ports]);
    assert.deepEqual(
      readdirSync(dataDir).filter((name) => name.startsWith('replaced')),
      ['replaced'],
    );
    const kept = await site.start('web', { inMemory: false, dataDir: join(dataDir, 'replaced'), backup: '' });
    assert.equal(await kept.redis.get('n'), '3');
  });

  test('reports a loss if an old disk has run too long without the storage to be compared', async (t) => {
    const site = await Site.open(t);
    const disk = (name: string) => ({ inMemory: false, dataDir: join(site.folder, name) });
    await (await site.start('node', disk('original'))).stop();
    cpSync(disk('original').dataDir, disk('copy').dataDir, { recursive: true });
    site.cutOff('node');
    const original = await site.start('node', disk('original'));
    await original.redis.set('lost', 'v');
    site.cutOff();
    await original.stop();
    assert.ok(!readdirSync(disk('original').dataDir).includes('backup-unchecked'));
    site.cutOff('node');
    const copy = await site.start('node', disk('copy'));
    for (let n = 1; n <= 70; n++) await copy.redis.set('large', Buffer.alloc(2 ** 20, n));
    await copy.stop();
    site.cutOff();
    const again = await site.start('node', disk('copy'));
    await again.saved();
    assert.deepEqual([await again.redis.keys('*'), original.events, again.events], [['large'], [], ['writes-lost']]);
  });

  test('keeps its log and says why it waits, if the backup was emptied while it stood by', async (t) => {
    const site = await Site.open(t);
    const web = await site.start('web', { inMemory: false, dataDir: site.folder, backupTakeoverMs: 1_000 });
    await web.redis.set('k', 'v');
    const next = await site.start('next', { backupTakeoverMs: 3_000 });
    await eventually('it stands by', () => web.isHandedOver);
    site.cutOff('next', 'web');
    await next.stop();
    const objects = [...site.s3.objects];
    site.s3.objects.clear();
    site.cutOff();
    await eventually('it says so', () => /replaced cluster to \S+replaced-.*is empty, so this standby/s.test(web.log));
    for (const [key, bytes] of objects) site.s3.objects.set(key, bytes);
    await eventually('it resumes', () => web.events.includes('resumed'));
    await web.redis.connect();
    assert.equal(await web.redis.get('k'), 'v');
  });

  test('warns of an empty place, or refuses it', async (t) => {
    const site = await Site.open(t);
    await assert.rejects(
      site.start('strict', { backupRequired: true }),
      /no backup found at .*; check the URL.*backupRequired/,
    );
    await assert.rejects(site.start('unset', { backupRequired: true, backup: '' }), /backupRequired requires/);
    assert.equal(site.s3.objects.size, 0);
    assert.match((await site.start('first')).log, /which is empty; if you expected data/);
    await site.start('strict', { backupRequired: true });
  });

  test('refuses writes but not reads beyond the maximum age, and reports a failed last upload', async (t) => {
    const site = await Site.open(t);
    const node = await site.start('node', { backupMaxAgeMs: 500 });
    const refusal = (): Promise<string> => node.redis.set('k', 'v').catch(String);
    await node.saved();
    site.cutOff('node');
    await eventually('writes are refused', async () => /maximum age of 500 ms/.test(await refusal()));
    assert.equal(await node.redis.get('k'), 'v');
    site.cutOff();
    await node.saved();
    site.cutOff('node');
    assert.equal(await refusal(), 'OK');
    await node.stop();
    assert.match(node.log, /the backup is missing the last writes: .*403/);
  });

  test('uploads the first write after a quiet time at once, and each write while it drains', async (t) => {
    const site = await Site.open(t);
    const node = await site.start('node', { backupIntervalMs: 3_600_000, drainMs: 60_000 });
    await node.saved();
    for (const round of [1, 2, 3]) {
      await node.redis.incr('n');
      if (round === 2) void node.server.drain();
      await node.saved();
    }
  });

  test('repeats a request that has stalled before its stop', async (t) => {
    const site = await Site.open(t);
    const node = await site.start('node');
    await node.saved();
    let hasStalled = false;
    site.s3.fault = ({ method }) => {
      if (hasStalled || method !== 'PUT') return undefined;
      hasStalled = true;
      return new Promise(() => {});
    };
    await node.redis.set('k', 'v');
    await eventually('the upload stalls', () => hasStalled);
    await node.stop();
    assert.doesNotMatch(node.log, /is missing the last writes/);
    assert.equal(await (await site.start('next')).redis.get('k'), 'v');
  });

  test('replaces deleted objects while it is idle, and prunes while uploads fail', async (t) => {
    const site = await Site.open(t);
    const node = await site.start('node', { backupRetentionMs: 2_000 });
    await node.redis.set('k', 'v');
    await node.saved();
    for (const key of site.s3.objects.keys()) if (key.includes('/parts/')) site.s3.objects.delete(key);
    await eventually('it has repaired the backup', () => node.log.includes('because the backup has lost parts/'));
    await node.saved();
    assert.ok(node.statuses.some(({ error }) => error?.includes('has lost parts/')));
    // As a volume that is full until the first record is gone.
    site.s3.fault = ({ method }) =>
      method === 'PUT' && site.s3.objects.has('p/log/0000000000000001') ? 403 : undefined;
    await node.redis.set('later', 'v');
    await node.saved();
    assert.equal(await (await site.start('next')).redis.dbsize(), 2);
  });

  test('starts from a full volume that has old objects', async (t) => {
    const site = await Site.open(t);
    const old = await site.start('old');
    await old.redis.set('k', 'v');
    await old.redis.bgsave();
    await eventually('there is a second snapshot', () => site.count('snapshots') === 2);
    await old.stop();
    site.s3.fault = ({ method }) => (method === 'PUT' && site.count('snapshots') > 1 ? 507 : undefined);
    assert.equal(await (await site.start('next', { backupRetentionMs: 1_000 }, 5_000)).redis.get('k'), 'v');
  });

  test('inherits no wrong clock, and its keys keep their time to live', async (t) => {
    const site = await Site.open(t);
    const monthMs = 30 * 86_400_000;
    await (await site.start('first')).stop();
    const ahead = await site.start('ahead', {}, monthMs);
    await ahead.redis.set('lock', 'v', 'EX', 3_600);
    await ahead.stop();
    for (const aheadMs of [0, -monthMs]) await (await site.start('between', {}, aheadMs)).stop();
    const { redis } = await site.start('right');
    assert.ok(Math.abs(Number((await redis.time())[0]) - Date.now() / 1_000) < 600);
    assert.ok(Math.abs((await redis.ttl('lock')) - 3_600) < 600);
    assert.ok(site.s3.objects.has('p/log/0000000000000001'));
  });
});
