import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, FakeS3 } from '@dcache/testing';
import { Application } from '#test/application.js';

test('an embedded node takes credentials from a function, reports its backup, and uploads the rest at a signal', async (t) => {
  const s3 = await FakeS3.start();
  t.after(() => s3.stop());
  const options = { backup: s3.url('p'), backupIntervalMs: 3_600_000, backupTakeoverMs: 600_000 };
  const given = "backupCredentials: async () => ({ accessKeyId: 'app', secretAccessKey: 's' })";
  const listen = `redis.on('backup', (status) => console.log('age', status.ageMs));
    redis.on('handed-over', () => console.log('handed over'));`;
  const old = new Application(t, options, listen, given);
  await old.call('SET', 'first', 'v');
  await old.call('BGSAVE');
  await eventually('the event arrives', () => old.output.includes('age 0'));
  await old.call('SET', 'second', 'v');
  const next = new Application(t, options, '', given);
  await next.call('SET', 'third', 'v');
  await eventually('the old one learns of it', () => old.output.includes('handed over'));
  assert.deepEqual([await old.stop(), await next.signal('SIGTERM')], [0, 'SIGTERM']);
  assert.equal(await new Application(t, options, '', given).call('DBSIZE'), 3);
});
