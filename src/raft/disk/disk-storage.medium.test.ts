import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { closeSync, constants, openSync } from 'node:fs';
import { chown, lstat, mkdir, open as openFile, readdir, readFile, stat, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { SeededRandom } from '#base';
import { onlyOnLinux, temporaryDirectory } from '#testing';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { allOf, entriesOf, metadataOf, testLogStorage, writeState } from '../test/storage.ts';
import { DiskStorage, type DiskStorageOptions } from './disk-storage.ts';
import { type FileSystem, nodeFileSystem } from './file-system.ts';

const folder = temporaryDirectory('raft-disk-');
let made = 0;

function open(disk: SimulatedDisk, options: Partial<DiskStorageOptions> = {}): Promise<DiskStorage> {
  return DiskStorage.open({
    directory: '/log',
    fileSystem: disk.mount(),
    segmentBytes: 65_536,
    random: new SeededRandom(7),
    ...options,
  });
}

testLogStorage('DiskStorage on real files', () =>
  DiskStorage.open({ directory: join(folder, String(++made)), segmentBytes: 65_536 }),
);
testLogStorage('DiskStorage on simulated files', () => open(new SimulatedDisk()));
testLogStorage('DiskStorage that keeps no entry in memory', () => open(new SimulatedDisk(), { cacheBytes: 0 }));

test('a reopened log has its entries, hard state, snapshot and identity (real files)', async () => {
  const directory = join(folder, 'again');
  const first = await DiskStorage.open({ directory, segmentBytes: 65_536, clusterId: 'c1' });
  for (let from = 1; from < 200; from += 10)
    await first.append(entriesOf(1, from, from + 9, 1000), { term: 1, vote: 1, commit: 0 });
  await first.append(entriesOf(2, 151, 300, 1000), { term: 2, vote: 3, commit: 120 });
  await writeState(first, metadataOf(120, 1), 'state of 120');
  first.compact(100);
  await first.append([], { term: 2, vote: 3, commit: 130 });
  await first.close();
  const second = await DiskStorage.open({ directory, segmentBytes: 65_536, nodeId: first.nodeId, clusterId: 'c1' });
  assert.deepEqual(second.initialState().hardState, { term: 2, vote: 3, commit: 130 });
  assert.deepEqual(second.initialState().confState, metadataOf(120, 1).confState);
  assert.ok(second.firstIndex() <= 121 && second.firstIndex() > 1);
  const expected = [...entriesOf(1, 1, 150, 1000), ...entriesOf(2, 151, 300, 1000)];
  assert.deepEqual(allOf(second), expected.slice(second.firstIndex() - 1));
  const chunks = [];
  for await (const chunk of (await second.openSnapshot())!.chunks()) chunks.push(Buffer.from(chunk));
  assert.equal(Buffer.concat(chunks).toString(), 'state of 120');
  await second.close();
  assert.deepEqual(
    (await readdir(directory)).filter((name) => /tmp|lock/.test(name)),
    [],
  );
});

test('new files are accessible only to their user, and existing directories keep their modes (real files)', async () => {
  const above = join(folder, 'above');
  await mkdir(above, { mode: 0o755 });
  const directory = join(above, 'between', 'log');
  const storage = await DiskStorage.open({ directory, segmentBytes: 65_536 });
  await storage.append(entriesOf(1, 1, 100, 1000), { term: 1, vote: 1, commit: 100 });
  await writeState(storage, metadataOf(50, 1), 'state');
  const modeOf = async (path: string): Promise<number> => (await stat(path)).mode & 0o777;
  const names = await readdir(directory);
  for (const made of ['identity.json', 'lock', '.wal', '.state'])
    assert.ok(
      names.some((name) => name.endsWith(made)),
      `${made} is among ${names.join(', ')}`,
    );
  for (const name of names) assert.equal(await modeOf(join(directory, name)), 0o600, name);
  await storage.close();
  for (const path of [directory, dirname(directory)]) assert.equal(await modeOf(path), 0o700, path);
  assert.equal(await modeOf(above), 0o755);
});

test('the links of 0.12.0 are removed, and one without its target displaces no snapshot (real files)', {
  skip: onlyOnLinux,
}, async () => {
  const directory = join(folder, 'links');
  const storage = await DiskStorage.open({ directory, segmentBytes: 65_536 });
  await writeState(storage, metadataOf(50, 1), 'the state');
  await storage.close();
  for (const stem of ['snapshot-0000000000000050-1', 'snapshot-0000000000000090-1'])
    await symlink(`${stem}.state`, join(directory, `${stem}.snap`));
  await (await DiskStorage.open({ directory, segmentBytes: 65_536 })).close();
  const names = (await readdir(directory)).filter((name) => name.startsWith('snapshot'));
  assert.deepEqual(names, ['snapshot-0000000000000050-1.state']);
  assert.match(await readFile(join(directory, names[0]!), 'latin1'), /the state/);
});

test("root assigns a snapshot to the directory's owner (real files)", {
  skip: process.geteuid?.() !== 0 && 'it needs root',
}, async () => {
  const directory = join(folder, 'owned');
  await mkdir(directory);
  await chown(directory, 4321, 4321);
  const storage = await DiskStorage.open({ directory, segmentBytes: 65_536 });
  await writeState(storage, metadataOf(50, 1), 'the state');
  // Closing removes the lock file, but a kill leaves it for the directory's owner to read.
  assert.equal((await lstat(join(directory, 'lock'))).uid, 4321);
  await storage.close();
  for (const name of await readdir(directory)) assert.equal((await lstat(join(directory, name))).uid, 4321, name);
});

test("a sync does not wait for Node's thread pool (pitfall 37)", { skip: onlyOnLinux }, async () => {
  const directory = join(folder, 'threads');
  const storage = await DiskStorage.open({ directory, segmentBytes: 65_536 });
  await storage.append(entriesOf(1, 1, 1), undefined);
  const pipe = join(folder, 'pipe');
  await promisify(execFile)('mkfifo', [pipe]);
  // Opening a pipe without a writer blocks a thread. Node has four by default.
  const blocked = Array.from({ length: 4 }, () => openFile(pipe, 'r'));
  await storage.append(entriesOf(1, 2, 2), { term: 1, vote: 1, commit: 1 });
  const writer = openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK);
  for (const opened of await Promise.all(blocked)) await opened.close();
  closeSync(writer);
  assert.equal(storage.lastIndex(), 2);
  await storage.close();
});

test('a failed write ends the log with an error that names file and reason (real files)', async () => {
  const directory = join(folder, 'failed');
  const storage = await DiskStorage.open({ directory, segmentBytes: 65_536, fileSystem: readOnlyAfter(1) });
  await storage.append(entriesOf(1, 1, 1), undefined);
  await assert.rejects(storage.append(entriesOf(1, 2, 2), undefined), /cannot write .*log-0+1\.wal: write: EBADF/);
  await storage.close();
});

/** The file system of the machine, but only `writes` writes succeed. */
function readOnlyAfter(writes: number): FileSystem {
  return {
    ...nodeFileSystem,
    async open(path, mode) {
      const file = await nodeFileSystem.open(path, mode);
      const writeDurably = file.writeDurably.bind(file);
      const readOnly = await nodeFileSystem.open(path, 'read');
      const close = file.close.bind(file);
      return Object.assign(file, {
        close: () => close().finally(() => readOnly.close()),
        writeDurably: (bytes: Uint8Array, position: number) =>
          writes-- > 0 ? writeDurably(bytes, position) : readOnly.writeDurably(bytes, position),
      });
    },
  };
}
