import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { freePort } from '@dcache/testing';
import { Application } from '#test/application.js';

const folder = mkdtempSync(join(tmpdir(), 'dcache-settings-'));
after(() => rmSync(folder, { recursive: true, force: true }));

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
  const options = { backup: pathToFileURL(folder).href, notifyKeyspaceEvents: 'gK' };
  const first = new Application(t, { ...options, listen });
  assert.deepEqual(await first.call('CONFIG', 'GET', 'notify-*'), ['notify-keyspace-events', 'gK']);
  await Promise.all([
    ...settings.map((one) => first.call('CONFIG', 'SET', ...one)),
    first.call('FUNCTION', 'LOAD', library),
  ]);
  assert.deepEqual([await first.call('FCALL', 'one', '0'), await first.call('DBSIZE')], [1, 0]);
  const later = new Application(t, { ...options, listen: `127.0.0.1:${await freePort()}`, peers: listen, expect: 0 });
  await check(later);
  await later.call('FUNCTION', 'FLUSH');
  await later.call('FLUSHALL');
  await first.call('BGSAVE');
  await later.stop();
  await first.stop();
  await check(new Application(t, options));
});
