import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { Worker } from 'node:worker_threads';
import { temporaryDirectory, until } from '#testing';
import { codeOf } from '../test/cluster.ts';
import { entriesOf } from '../test/storage.ts';
import { lockDirectory } from './directory-lock.ts';
import { DiskStorage } from './disk-storage.ts';
import { readOwner } from './lock-owner.ts';

const folder = temporaryDirectory('raft-lock-');
const lockModule = new URL('./directory-lock.ts', import.meta.url).href;

/** Another process that takes the lock, reports it, and runs until it is killed. */
async function holder(
  directory: string,
  wrapper: readonly string[] = [],
): Promise<{ said: string; kill: () => Promise<void> }> {
  const script = `
    import { lockDirectory } from '${lockModule}';
    try { await lockDirectory(process.argv[1]); process.stdout.write('locked'); setInterval(() => {}, 1000); }
    catch (error) { process.stdout.write(error.code); }`;
  const [program, ...args] = [...wrapper, process.execPath, '--input-type=module', '-e', script, directory];
  const child = spawn(program!, args, {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const [said] = await once(child.stdout, 'data');
  return {
    said: String(said),
    kill: async () => {
      child.kill('SIGKILL');
      await once(child, 'close');
    },
  };
}

test('only one process can lock a directory, and killing it releases the lock', async () => {
  const first = await holder(folder);
  assert.equal(first.said, 'locked');
  const second = await holder(folder);
  assert.equal(second.said, 'foreign');
  assert.equal(await codeOf(lockDirectory(folder)), 'foreign');
  await first.kill();
  const release = await lockDirectory(folder);
  assert.equal(await codeOf(lockDirectory(folder)), 'foreign');
  await release();
  await (await lockDirectory(folder))();
  assert.deepEqual(await readdir(folder), []);
});

test('a zombie process does not keep its lock', {
  skip: process.platform !== 'linux' && 'only Linux shows the state of a process in /proc',
}, async () => {
  const script = `
    import { lockDirectory } from '${lockModule}';
    await lockDirectory(process.argv[1]);
    process.stdout.write(String(process.pid));
    setInterval(() => {}, 1000);`;
  // `sleep` replaces the shell and becomes the parent. It never reads the exit status of its child.
  const parent = spawn(
    'sh',
    ['-c', '"$0" --input-type=module -e "$1" "$2" & exec sleep 1000', process.execPath, script, folder],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  try {
    const pid = Number(String((await once(parent.stdout, 'data'))[0]));
    assert.equal(await codeOf(lockDirectory(folder)), 'foreign');
    process.kill(pid, 'SIGKILL');
    const release = await until('the lock is taken', () => lockDirectory(folder).catch(() => undefined));
    assert.doesNotThrow(() => process.kill(pid, 0), 'the process id is still in use');
    await release!();
  } finally {
    parent.kill('SIGKILL');
  }
});

test('if many processes find a stale lock, one of them gets it', async () => {
  const dead = await holder(folder);
  await dead.kill();
  const results = await Promise.all(
    Array.from({ length: 10 }, async () => {
      try {
        return await lockDirectory(folder);
      } catch {
        return undefined;
      }
    }),
  );
  const owners = results.filter((release) => release !== undefined);
  assert.equal(owners.length, 1);
  await owners[0]!();
  assert.deepEqual(await readdir(folder), [], 'nothing is left behind');
});

test('a process that died during the takeover of a stale lock does not block others', async () => {
  const dead = await holder(folder);
  await dead.kill();
  const stale = await readFile(join(folder, 'lock'), 'utf8');
  const { token } = JSON.parse(stale) as { token: string };
  // The takeover file exists, and its owner is dead too.
  await writeFile(join(folder, `lock.takeover.${token}`), stale.replace(token, 'another-token'));
  const release = await lockDirectory(folder);
  await release();
  assert.deepEqual(await readdir(folder), []);
});

test('a lock file of another program is not changed', async () => {
  await writeFile(join(folder, 'lock'), 'mine\n');
  await assert.rejects(lockDirectory(folder), /is not a valid lock file/);
  await rm(join(folder, 'lock'));
});

const container = ['unshare', '--pid', '--net', '--fork', '--kill-child', '--mount-proc'];
const hasContainers = spawnSync(container[0]!, [...container.slice(1), 'true']).status === 0;

test('a process in another container sees the lock, also under a long path, and gets it after a kill', {
  skip: !hasContainers && 'this user cannot create namespaces',
}, async () => {
  const directory = join(folder, 'long'.repeat(50));
  await mkdir(directory);
  const first = await holder(directory, container);
  assert.deepEqual([first.said, (await holder(directory, container)).said], ['locked', 'foreign']);
  await first.kill();
  const release = await until('the lock is free', () => lockDirectory(directory).catch(() => undefined));
  await release!();
  assert.deepEqual(await readdir(directory), []);
  await rm(directory, { recursive: true });
});

test('a thread that has ended does not keep its lock', async () => {
  const script = `import('${lockModule}').then(({ lockDirectory }) => lockDirectory(${JSON.stringify(folder)}))
    .then(() => { require('node:worker_threads').parentPort.postMessage(1); setInterval(() => {}, 1000); })`;
  const worker = new Worker(script, { eval: true });
  await once(worker, 'message');
  assert.equal(await codeOf(lockDirectory(folder)), 'foreign');
  await worker.terminate();
  await (await lockDirectory(folder))();
  assert.deepEqual(await readdir(folder), []);
});

test('a lock that a power failure has emptied is stale', async () => {
  for (const content of ['', '\0'.repeat(120)]) {
    await writeFile(join(folder, 'lock'), content);
    await (await lockDirectory(folder))();
    assert.deepEqual(await readdir(folder), []);
  }
});

test('a second power failure during the takeover of an empty lock does not block the start', async () => {
  const path = join(folder, 'lock');
  await writeFile(path, '');
  await writeFile(`${path}.takeover.${(await readOwner(path))!.token}`, '');
  await (await lockDirectory(folder))();
  assert.deepEqual(await readdir(folder), []);
});

test('a lock without a socket, as version 0.3.0 writes it, lasts as long as its process', async () => {
  const other = await holder(folder);
  const { pid, started, boot, token } = JSON.parse(await readFile(join(folder, 'lock'), 'utf8'));
  await writeFile(join(folder, 'lock'), JSON.stringify({ pid, started, boot, token }));
  await assert.rejects(lockDirectory(folder), new RegExp(`in use by process ${pid};`));
  await other.kill();
  await (await lockDirectory(folder))();
});

const losses: Record<string, readonly [RegExp, (directory: string) => Promise<unknown>]> = {
  // The log may create its spare file during the removal.
  'its folder is deleted': [
    /deleted, moved or unmounted/,
    (directory) => rm(directory, { recursive: true, maxRetries: 3 }),
  ],
  'its folder is replaced by a copy': [
    /replaced, or another process/,
    async (directory) => {
      await rename(directory, `${directory}-old`);
      await cp(`${directory}-old`, directory, { recursive: true, filter: (path) => !/\.(sock|tmp)$/.test(path) });
    },
  ],
  'its files are deleted': [
    /the file was deleted/,
    async (directory) => {
      for (const name of await readdir(directory)) if (name.endsWith('.wal')) await rm(join(directory, name));
    },
  ],
  // For a process of another machine, nobody listens on the socket.
  'another machine takes its lock': [
    /replaced, or another process/,
    async (directory) => {
      for (const name of await readdir(directory)) if (name.endsWith('.sock')) await rm(join(directory, name));
      const other = await holder(directory);
      assert.equal(other.said, 'locked');
      await other.kill();
    },
  ],
};

for (const [what, [message, cause]] of Object.entries(losses))
  test(`a log confirms no write after ${what}`, async () => {
    const directory = join(folder, what);
    const storage = await DiskStorage.open({ directory, segmentBytes: 65_536 });
    await storage.append(entriesOf(1, 1, 1), { term: 1, vote: 1, commit: 0 });
    await cause(directory);
    const lock = (): Promise<unknown> => readFile(join(directory, 'lock'), 'utf8').catch(() => undefined);
    const before = await lock();
    await assert.rejects(storage.append(entriesOf(2, 1, 1), undefined), message);
    await storage.close();
    if (!what.includes('files')) assert.equal(await lock(), before, 'the lock of another process stays');
  });

for (const [what, [message, cause]] of Object.entries(losses))
  test(`a busy log with everysec ends after ${what}`, async () => {
    const directory = join(folder, `everysec ${what}`);
    const storage = await DiskStorage.open({ directory, segmentBytes: 1_048_576, fsync: 'everysec' });
    await storage.append(entriesOf(1, 1, 1), { term: 1, vote: 1, commit: 0 });
    await cause(directory);
    await assert.rejects(async () => {
      for (let index = 2; index < 50; index++) {
        await storage.append(entriesOf(1, index, index), undefined, true);
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
    }, message);
    await storage.close();
  });

test('a log without writes notices that its folder is gone', async () => {
  const directory = join(folder, 'idle');
  const storage = await DiskStorage.open({ directory, segmentBytes: 65_536 });
  await rename(directory, `${directory}-moved`);
  await until('it has failed', () => storage.failure !== undefined);
  assert.match(storage.failure!.message, /idle.lock is gone/);
  await storage.close();
});
