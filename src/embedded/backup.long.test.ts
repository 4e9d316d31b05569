import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, FakeS3, onlyInFullRun } from '#testing';
import { Application } from './test/application.ts';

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

test('an instance resumes after its successor was killed, tells its application, and accelerates its client again', {
  skip: onlyInFullRun,
}, async (t) => {
  const s3 = await FakeS3.start();
  t.after(() => s3.stop());
  const options = { backup: s3.url('p'), backupIntervalMs: 100, backupTakeoverMs: 2_000 };
  const given = "backupCredentials: () => ({ accessKeyId: 'app', secretAccessKey: 's' })";
  const listen = `for (const name of ['data-lost', 'resumed']) redis.on(name, () => console.log('event', name));`;
  // A read that ends before the next turn of the event loop has used no socket.
  const read = `const { Redis } = await import(${JSON.stringify(import.meta.resolve('ioredis'))});
    const client = redis.accelerate(new Redis(redis.url).on('error', () => {}));
    const local = () => Promise.race([client.get('k').catch(() => {}), (async () => { for (let i = 0; i < 50; i++) await i; })()]);
    setInterval(async () => console.log('local', await local()), 50);`;
  const old = new Application(t, options, listen + read, given);
  await old.call('SET', 'k', 'old');
  await eventually('it reads locally', () => old.output.includes('local old'));
  const next = new Application(t, options, listen, given);
  await eventually('the successor takes a write', () => next.call('SET', 'k', 'of the successor').then(Boolean));
  await eventually('it is uploaded', () => [...s3.objects.values()].some((one) => one.includes('of the successor')));
  await next.signal('SIGKILL');
  await eventually('it resumes', () => /event data-lost.*event resumed.*local of the successor/s.test(old.output));
  await old.signal('SIGKILL');
  const last = new Application(t, options, listen, given);
  await eventually('a start after a crash has the event, too', () => last.output.includes('event data-lost'));
});
