import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { clientBin, eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { Application } from './test/application.ts';

const secret = 'a-secret-of-all-instances';

const folder = temporaryDirectory('dcache-settings-');

const settings = Object.entries({
  'notify-keyspace-events': 'xE',
  'tracking-table-max-keys': '77',
  'latency-monitor-threshold': '5000',
  'maxmemory-policy': 'volatile-lfu',
  'hash-max-listpack-entries': '3',
});
const library = "#!lua name=tools\nredis.register_function('one', function() return 1 end)";

test('the settings of CONFIG SET reach a later node, and survive a flush and a start from the backup', async (t) => {
  const check = async (one: Application): Promise<void> => {
    for (const setting of settings) assert.deepEqual(await one.call('CONFIG', 'GET', setting[0]), setting);
  };
  const listen = `127.0.0.1:${await freePort()}`;
  const options = { backup: pathToFileURL(join(folder, 'backup')).href, notifyKeyspaceEvents: 'gK' };
  const first = new Application(t, { ...options, listen, secret });
  assert.deepEqual(await first.call('CONFIG', 'GET', 'notify-*'), ['notify-keyspace-events', 'gK']);
  await Promise.all([
    ...settings.map((one) => first.call('CONFIG', 'SET', ...one)),
    first.call('FUNCTION', 'LOAD', library),
  ]);
  assert.deepEqual([await first.call('FCALL', 'one', '0'), await first.call('DBSIZE')], [1, 0]);
  const later = new Application(t, {
    ...options,
    listen: `127.0.0.1:${await freePort()}`,
    peers: listen,
    expect: 0,
    secret,
  });
  await check(later);
  await later.call('FUNCTION', 'FLUSH');
  await later.call('FLUSHALL');
  await first.call('BGSAVE');
  await later.stop();
  await first.stop();
  await check(new Application(t, options));
});

test('a snapshot brings its functions to a cluster that has stored settings, and these stay', async (t) => {
  const port = await freePort();
  const client = (...words: string[]) =>
    promisify(execFile)(process.execPath, [clientBin, '--addr', `127.0.0.1:${port}`, ...words, join(folder, 'file')]);
  const one = new Application(t, { port, requirePassword: false });
  await one.call('FUNCTION', 'LOAD', library);
  await one.call('CONFIG', 'SET', 'notify-keyspace-events', 'gK');
  await client('snapshot-save');
  await one.call('FUNCTION', 'FLUSH');
  await one.call('CONFIG', 'SET', 'notify-keyspace-events', 'xE');
  await client('snapshot-restore');
  assert.equal(await one.call('FCALL', 'one', '0'), 1);
  assert.deepEqual(await one.call('CONFIG', 'GET', 'notify-*'), ['notify-keyspace-events', 'xE']);

  await t.test('also in place of the keys of a full cache, and they count as no key', async () => {
    await one.call('FUNCTION', 'FLUSH');
    await one.call('SETRANGE', 'large', '2000000', 'x');
    await one.call('CONFIG', 'SET', 'maxmemory', '1mb');
    await client('snapshot-restore', '--replace');
    assert.equal(await one.call('FCALL', 'one', '0'), 1);
    assert.match(String(await one.call('MEMORY', 'STATS')), /keys\.count,0,/);
  });

  await t.test('but no key gives way to a snapshot that exceeds the memory limit, even slightly', async () => {
    await one.call('CONFIG', 'SET', 'maxmemory', '8mb');
    await one.call('SETRANGE', 'large', '2000000', 'x');
    await client('snapshot-save');
    await one.call('CONFIG', 'SET', 'maxmemory', '1990000');
    for (const policy of ['volatile-lru', 'noeviction']) {
      await one.call('CONFIG', 'SET', 'maxmemory-policy', policy);
      await assert.rejects(client('snapshot-restore', '--replace'), /nothing was deleted/);
      assert.equal(await one.call('DBSIZE'), 1);
    }
  });
});

test('a snapshot adds its libraries to others, and counts one whose name is taken as left out', async (t) => {
  const port = await freePort();
  const client = (verb: string) =>
    promisify(execFile)(process.execPath, [clientBin, '--addr', `127.0.0.1:${port}`, verb, join(folder, 'libraries')]);
  const one = new Application(t, { port, requirePassword: false });
  const other = (result: number): string =>
    `#!lua name=other\nredis.register_function('other', function() return ${result} end)`;
  for (const code of [library, other(2)]) await one.call('FUNCTION', 'LOAD', code);
  await client('snapshot-save');
  await one.call('FUNCTION', 'FLUSH');
  await one.call('FUNCTION', 'LOAD', other(3));
  const { stdout, stderr } = await client('snapshot-restore');
  assert.match(stdout + stderr, /1 was skipped/);
  assert.deepEqual([await one.call('FCALL', 'one', '0'), await one.call('FCALL', 'other', '0')], [1, 3]);
});

test('at a start from the backup, only a changed option replaces what CONFIG SET has stored', async (t) => {
  const options = { backup: pathToFileURL(join(folder, 'latest')).href, maxBytes: '16mb', notifyKeyspaceEvents: 'gK' };
  const first = new Application(t, options);
  await first.call('CONFIG', 'SET', 'maxmemory', '20000000', 'notify-keyspace-events', 'xE');
  await first.stop();
  const second = new Application(t, { ...options, notifyKeyspaceEvents: 'lK' });
  const expected = ['maxmemory', '20000000', 'notify-keyspace-events', 'lK'];
  assert.deepEqual(await second.call('CONFIG', 'GET', 'maxmemory', 'notify-*'), expected);
  assert.match(second.output, /the stored setting maxmemory "20000000" overrides maxBytes/);
  assert.match(
    second.output,
    /changed the cluster's notify-keyspace-events .* because all members specify this value for notifyKeyspaceEvents/,
  );
});

test('readConsistency sets the level of reads, and an unknown level is refused', { skip: onlyInFullRun }, async (t) => {
  const listen = `127.0.0.1:${await freePort()}`;
  const first = new Application(t, { listen, secret, dataDir: join(folder, 'first'), readConsistency: 'local' });
  await first.call('SET', 'key', 'value');
  const second = new Application(t, {
    listen: `127.0.0.1:${await freePort()}`,
    dataDir: join(folder, 'second'),
    peers: listen,
    expect: 0,
    secret,
    readConsistency: 'local',
  });
  await second.call('SET', 'key', 'later');
  await eventually('the write is applied', async () => (await second.call('GET', 'key')) === 'later');
  await first.signal('SIGKILL');
  assert.equal(await second.call('GET', 'key'), 'later', 'a local read needs no majority');

  const refused = new Application(t, { readConsistency: 'strong' as 'local' });
  assert.equal(await refused.ended(), 3);
  assert.match(refused.output, /readConsistency must be one of local, lease, linearizable, got .?strong/);
});
