import assert from 'node:assert/strict';
import { readdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { temporaryDirectory } from '#testing';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { metadataOf, writeState } from '../test/storage.ts';
import { DiskStorage, type DiskStorageOptions } from './disk-storage.ts';
import { replaceFile } from './durable-file.ts';

const directory = '/log';
const stem = (index: number): string => `snapshot-${String(index).padStart(16, '0')}-1`;
const pathOf = (index: number, extension: string): string => `${directory}/${stem(index)}.${extension}`;

function open(disk: SimulatedDisk, options: Partial<DiskStorageOptions> = {}): Promise<DiskStorage> {
  return DiskStorage.open({ directory, fileSystem: disk.mount(), segmentBytes: 65_536, ...options });
}

/** A closed log that cannot be opened without its snapshot. */
async function diskWithSnapshot(index: number, seed = 1): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
  const storage = await open(disk);
  await writeState(storage, metadataOf(index, 1), `state ${index}`);
  await storage.applySnapshot(metadataOf(index, 1), undefined);
  await storage.close();
  return disk;
}

/** Gives the snapshot the name that it has in 0.11.0. */
function makeLegacy(disk: SimulatedDisk, index: number): void {
  disk.rename(pathOf(index, 'state'), pathOf(index, 'snap'));
  disk.syncDirectory(directory);
}

async function stateAfterRestart(disk: SimulatedDisk): Promise<string> {
  const storage = await open(disk);
  let text = '';
  for await (const chunk of (await storage.openSnapshot())!.chunks()) text += Buffer.from(chunk).toString();
  await storage.close();
  return text;
}

const snapshotFiles = (disk: SimulatedDisk): string[] =>
  disk
    .list(directory)
    .filter((name) => name.startsWith('snapshot'))
    .sort();

function assertOnly(disk: SimulatedDisk, index: number): void {
  assert.deepEqual(snapshotFiles(disk), [`${stem(index)}.state`]);
}

test('a finished snapshot has a durable name that does not end in .snap', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
    await writeState(await open(disk), metadataOf(5, 1), 'state');
    disk.crash();
    assertOnly(disk, 5);
  }
});

test('a snapshot of 0.11.0 is renamed at startup, and survives a power failure during that', async () => {
  for (let seed = 1; seed <= 6; seed++) {
    const disk = await diskWithSnapshot(5, seed);
    makeLegacy(disk, 5);
    const files = disk.mount();
    const crashAfter = async (from: string, to: string): Promise<void> => {
      await files.rename(from, to);
      if (to.includes('snapshot')) disk.crash();
    };
    await assert.rejects(open(disk, { fileSystem: { ...files, rename: crashAfter } }), /the process has exited/);
    assert.equal(await stateAfterRestart(disk), 'state 5', `seed ${seed}`);
    assertOnly(disk, 5);
  }
});

test('after a rollback, the newer snapshot of 0.11.0 replaces the file that it left behind', async () => {
  const disk = await diskWithSnapshot(5);
  const newer = (await diskWithSnapshot(9)).contents(pathOf(9, 'state'));
  await replaceFile(disk.mount(), directory, `${stem(9)}.snap`, newer);
  assert.equal(await stateAfterRestart(disk), 'state 9');
  assertOnly(disk, 9);
});

test('if a copy of the directory turned the link into a file, that file never replaces the snapshot', async () => {
  const disk = await diskWithSnapshot(5);
  await replaceFile(disk.mount(), directory, `${stem(5)}.snap`, Buffer.from(`${stem(5)}.state`));
  assert.equal(await stateAfterRestart(disk), 'state 5');
  assertOnly(disk, 5);
});

test('the links of 0.12.0 displace no snapshot, even if a power failure has removed their target', async () => {
  const folder = temporaryDirectory('raft-links-');
  const storage = await DiskStorage.open({ directory: folder });
  await writeState(storage, metadataOf(5, 1), 'state 5');
  await storage.applySnapshot(metadataOf(5, 1), undefined);
  await storage.close();
  for (const index of [5, 9]) await symlink(`${stem(index)}.state`, join(folder, `${stem(index)}.snap`));
  const reopened = await DiskStorage.open({ directory: folder });
  let text = '';
  for await (const chunk of (await reopened.openSnapshot())!.chunks()) text += Buffer.from(chunk).toString();
  await reopened.close();
  assert.equal(text, 'state 5');
  assert.deepEqual(
    (await readdir(folder)).filter((name) => name.startsWith('snapshot')),
    [`${stem(5)}.state`],
  );
});

test('copies of a snapshot with other names are neither used nor removed', async () => {
  const disk = await diskWithSnapshot(5);
  const copies = [`${stem(3)}.snap.bak`, `${stem(9)}.state.gz`, `old-${stem(3)}.state`];
  for (const name of copies) await replaceFile(disk.mount(), directory, name, Buffer.from('a copy'));
  assert.equal(await stateAfterRestart(disk), 'state 5');
  for (const name of copies) assert.ok(disk.list(directory).includes(name), name);
});

test('if the snapshot cannot be opened, the start fails and removes nothing', async () => {
  const disk = await diskWithSnapshot(5);
  const files = disk.mount();
  const failingOpen: typeof files.open = (path, mode) =>
    path.includes('snapshot')
      ? Promise.reject(Object.assign(new Error('EIO'), { code: 'EIO' }))
      : files.open(path, mode);
  await assert.rejects(open(disk, { fileSystem: { ...files, open: failingOpen } }), { code: 'EIO' });
  assertOnly(disk, 5);
});

test('a snapshot without its log or identity is rejected under either name', async () => {
  for (const isLegacy of [false, true]) {
    const disk = await diskWithSnapshot(5);
    if (isLegacy) makeLegacy(disk, 5);
    for (const name of disk.list(directory)) if (/^(log|newest)-/.test(name)) disk.remove(`${directory}/${name}`);
    await assert.rejects(open(disk), { code: 'corrupt' });
    disk.remove(`${directory}/identity.json`);
    await assert.rejects(open(disk), /identity\.json is missing/);
  }
});

test('a write of several mebibytes to a snapshot is read back unchanged', async () => {
  const storage = await open(new SimulatedDisk({ random: new SeededRandom(1) }));
  const state = Buffer.alloc(2_500_000, 'a pattern');
  const file = await storage.writeSnapshot(metadataOf(1, 1));
  await file.write(state);
  await file.finish();
  const chunks: Uint8Array[] = [];
  for await (const chunk of (await storage.openSnapshot())!.chunks()) chunks.push(Buffer.from(chunk));
  assert.ok(state.equals(Buffer.concat(chunks)));
  await storage.close();
});
