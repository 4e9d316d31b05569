import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { eventually, FakeS3 } from '#testing';
import { Application } from './test/application.ts';

const value = 'the last write';
const credentials = "backupCredentials: async () => ({ accessKeyId: 'app', secretAccessKey: 's' })";

/** An application with a write that only its last upload can save. */
async function withUnsavedWrite(t: TestContext, code = '') {
  const s3 = await FakeS3.start();
  t.after(() => s3.stop());
  const options = { backup: s3.url('p'), backupIntervalMs: 3_600_000, backupTakeoverMs: 1_000 };
  const one = new Application(t, options, code, credentials);
  await one.call('SET', 'first', 'v');
  await one.call('BGSAVE');
  await eventually('it has saved', async () => String(await one.call('INFO')).includes('rdb_bgsave_in_progress:0'));
  await one.call('SET', 'last', value);
  return { s3, one, options, restored: () => new Application(t, options, '', credentials).call('GET', 'last') };
}

describe('the end of a process', { concurrency: 3 }, () => {
  test('signals during the last upload do not interrupt it', async (t) => {
    const { s3, one, restored } = await withUnsavedWrite(t);
    s3.fault = ({ method }) => {
      if (method !== 'PUT') return undefined;
      s3.fault = () => undefined;
      for (const signal of ['SIGTERM', 'SIGHUP'] as const) one.send(signal);
      return 503;
    };
    assert.equal(await one.signal('SIGTERM'), 'SIGTERM');
    assert.equal(await restored(), value);
  });

  test('the node uploads at once if a listener of the signal never ends the process', async (t) => {
    const { s3, one, restored } = await withUnsavedWrite(t, "process.on('SIGTERM', () => {});");
    one.send('SIGTERM');
    await eventually('it is uploaded', () => [...s3.objects.values()].some((bytes) => bytes.includes(value)));
    await one.signal('SIGKILL');
    assert.equal(await restored(), value);
  });

  test('a standby that resumes after such a signal uploads at once, too', async (t) => {
    const code = "process.on('SIGTERM', () => console.log('has the signal'));";
    const { s3, one, options } = await withUnsavedWrite(t, code);
    const next = new Application(t, options, '', credentials);
    await next.ready();
    one.send('SIGTERM');
    await eventually('the signal arrives', () => one.output.includes('has the signal'));
    await next.stop();
    await eventually('it resumes', () => one.output.includes('is serving again'));
    // The upload after a start may include the first of them.
    for (const later of ['the first of the new node', 'the second of the new node', 'the third of the new node']) {
      await one.call('SET', 'last', later);
      await eventually('it is uploaded', () => [...s3.objects.values()].some((bytes) => bytes.includes(later)));
    }
  });

  for (const [how, code] of [
    ['a signal', ''],
    ['process.exit', "process.on('SIGTERM', () => process.exit());"],
  ])
    test(`at ${how}, the logger and standard error learn of a failed last upload`, async (t) => {
      const { s3, one } = await withUnsavedWrite(t, code);
      s3.fault = ({ method }) => (method === 'PUT' ? 403 : undefined);
      await one.signal('SIGTERM');
      assert.match(one.output, /^the backup is missing the last writes/m);
      assert.match(one.output, /^dcache: the backup is missing the last writes/m);
    });
});
