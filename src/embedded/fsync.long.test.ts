import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually, freePort, onlyInFullRun, seedCount, temporaryDirectory } from '#testing';
import { Application } from './test/application.ts';

const secret = 'a-secret-of-all-instances';

const folders = temporaryDirectory('dcache-fsync-');
const newFolder = (): string => mkdtempSync(join(folders, 'data-'));

async function persistenceOf(application: Application): Promise<unknown[]> {
  const setting = async (name: string) => ((await application.call('CONFIG', 'GET', name)) as string[])[1];
  const info = String(await application.call('INFO', 'persistence'));
  return [await setting('appendonly'), await setting('appendfsync'), /aof_enabled:(\d)/.exec(info)?.[1]];
}

/** Each start takes a second. */
const kills = seedCount(100, 2);

test(`with everysec, ${kills} kills under load lose no acknowledged write`, async (t) => {
  const options = { dataDir: newFolder(), fsync: 'everysec' } as const;
  const script = "redis.call('set', KEYS[2], ARGV[1]) return redis.call('incr', KEYS[1])";
  // Each writer counts up. The large values fill segments, and cause snapshots.
  const writers = [
    (client: Redis, key: string) => client.incr(key),
    (client: Redis, key: string) => client.eval(script, 2, key, 'small', 'v'),
    (client: Redis, key: string) => client.eval(script, 2, key, 'large', 'v'.repeat(40_000)),
  ].map((write, at) => ({ write, key: `count:${at}`, acknowledged: 0 }));
  for (let round = 0; round <= kills; round++) {
    const application = new Application(t, options);
    const url = await application.ready();
    for (const writer of writers) {
      const found = Number(await application.call('GET', writer.key));
      assert.ok(
        [0, 1].includes(found - writer.acknowledged),
        `after kill ${round}: ${found} of ${writer.acknowledged}`,
      );
      writer.acknowledged = found;
    }
    if (round === kills) break;
    let left = 20 + ((round * 137) % 400);
    await Promise.all(
      writers.map(async (writer) => {
        const client = new Redis(url, { retryStrategy: () => null }).on('error', () => {});
        await assert.rejects(async () => {
          for (;;) {
            writer.acknowledged = Number(await writer.write(client, writer.key));
            if (--left === 0) application.send('SIGKILL');
          }
        }, /Connection is closed/);
      }),
    );
    assert.equal(await application.ended(), 'SIGKILL');
  }
});

test('a node reports how it syncs, and uses always while it has a second instance', {
  skip: onlyInFullRun,
}, async (t) => {
  const inMemory = new Application(t, { fsync: 'everysec' });
  assert.deepEqual(await persistenceOf(inMemory), ['no', 'no', '0']);
  assert.match(inMemory.output, /fsync has no effect.*set dataDir/);
  const [listen, other] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const first = new Application(t, { dataDir: newFolder(), fsync: 'everysec', listen, secret });
  assert.deepEqual(await persistenceOf(first), ['yes', 'everysec', '1']);
  await eventually('a write is not synced yet', async () => {
    await first.call('SET', 'key', 'v');
    return String(await first.call('WAITAOF', '0', '0', '0')) === '0,0';
  });
  assert.deepEqual(await first.call('WAITAOF', '1', '0', '0'), [1, 0]);
  const second = new Application(t, {
    dataDir: newFolder(),
    fsync: 'everysec',
    listen: other,
    secret,
    peers: listen,
    expect: 0,
  });
  assert.equal(await second.call('GET', 'key'), 'v');
  for (const one of [first, second]) {
    assert.deepEqual(await persistenceOf(one), ['yes', 'always', '1']);
    await eventually(
      'it says so once',
      () => one.output.match(/syncing every write while the cluster has other members/g)?.length === 1,
    );
  }
  await first.stop();
  await eventually('the survivor uses everysec', async () => (await persistenceOf(second))[1] === 'everysec');
});

test("with everysec, writes are synced while the application occupies all threads of Node's pool", async (t) => {
  const pipe = join(newFolder(), 'pipe');
  execFileSync('mkfifo', [pipe]);
  // Opening a pipe without a writer never ends.
  const occupy = `const { open } = await import('node:fs'); for (let i = 0; i < 4; i++) open(${JSON.stringify(pipe)}, () => {});`;
  const application = new Application(t, { dataDir: newFolder(), fsync: 'everysec' }, occupy);
  await application.call('SET', 'key', 'v');
  await eventually('it is synced', async () => String(await application.call('WAITAOF', '0', '0', '0')) === '1,0');
});

test('a node whose folder is deleted names that cause, and does not blame other voters', async (t) => {
  const dataDir = newFolder();
  const application = new Application(t, { dataDir });
  await application.call('SET', 'key', 'v');
  rmSync(dataDir, { recursive: true });
  await assert.rejects(application.call('SET', 'key', 'w'));
  await application.ended();
  assert.match(application.output, /the directory was deleted/);
  assert.doesNotMatch(application.output, /voters/);
});

test('after a power failure, a node gets the writes from its backup that its disk has lost', async (t) => {
  const [dataDir, synced] = [newFolder(), newFolder()];
  const options = { fsync: 'everysec', backup: `file://${newFolder()}`, backupTakeoverMs: 1_000 } as const;
  const before = new Application(t, { ...options, dataDir, backupIntervalMs: 100 });
  await before.call('SET', 'synced', 'v');
  await before.call('WAITAOF', '1', '0', '0');
  cpSync(dataDir, synced, { recursive: true, filter: (path) => !/^(lock|spare)/.test(basename(path)) });
  await before.call('SET', 'uploaded', 'v');
  const writtenS = Date.now() / 1_000;
  await eventually('a later write is uploaded', async () => {
    await before.call('INCR', 'later');
    return Number(await before.call('LASTSAVE')) > writtenS;
  });
  await before.signal('SIGKILL');
  const again = new Application(t, { ...options, dataDir: synced });
  assert.deepEqual(await again.call('MGET', 'synced', 'uploaded'), ['v', 'v']);
  assert.deepEqual(await persistenceOf(again), ['yes', 'everysec', '1']);
});

test('the temporary folder of workers is not synced, and is emptied after a restart of the machine', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const temporary = newFolder();
  const asWorker = `...void Object.assign(process.env, ${JSON.stringify({ pm_id: '0', TMPDIR: temporary })})`;
  const count = async (): Promise<unknown> => {
    const worker = new Application(t, {}, '', asWorker);
    assert.deepEqual(await persistenceOf(worker), ['yes', 'no', '1']);
    return worker.call('INCR', 'starts').finally(() => worker.signal('SIGKILL'));
  };
  assert.deepEqual([await count(), await count()], [1, 2]);
  const mark = readdirSync(temporary, { recursive: true, encoding: 'utf8' }).find((path) => basename(path) === 'boot');
  writeFileSync(join(temporary, mark!), 'an earlier boot');
  assert.equal(await count(), 1);
});
