import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, silentLogger } from '@dcache/base';
import { metadataOf, writeState } from '#test/storage.js';
import { DiskStorage, type DiskStorageOptions } from './disk-storage.js';
import { replaceFile } from './durable-file.js';
import { SimulatedDisk } from './simulated-disk.js';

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

/** Asserts that only this snapshot remains, and that its legacy name is a link to it. */
function assertOnly(disk: SimulatedDisk, index: number): void {
  assert.deepEqual(snapshotFiles(disk), [`${stem(index)}.snap`, `${stem(index)}.state`]);
  disk.flipBit(pathOf(index, 'state'), 0);
  assert.deepEqual(disk.contents(pathOf(index, 'snap')), disk.contents(pathOf(index, 'state')));
  disk.flipBit(pathOf(index, 'state'), 0);
}

test('a finished snapshot has a durable link with the name that 0.11.0 reads', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
    await writeState(await open(disk), metadataOf(5, 1), 'state');
    disk.crash();
    assertOnly(disk, 5);
  }
});

test('the link survives a power failure right after a start', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const disk = await diskWithSnapshot(5, seed);
    await open(disk);
    disk.crash();
    assertOnly(disk, 5);
  }
});

test('deleting every .snap file loses no data, before or after a start', async () => {
  const disk = await diskWithSnapshot(5);
  disk.remove(pathOf(5, 'snap'));
  const storage = await open(disk);
  assertOnly(disk, 5);
  disk.remove(pathOf(5, 'snap'));
  await writeState(storage, metadataOf(9, 1), 'state 9');
  assertOnly(disk, 9);
  await storage.close();
  assert.equal(await stateAfterRestart(disk), 'state 9');
});

test('a snapshot of 0.11.0 is renamed at startup, and survives a power failure during that', async () => {
  for (const step of ['rename', 'link'] as const)
    for (let seed = 1; seed <= 6; seed++) {
      const disk = await diskWithSnapshot(5, seed);
      makeLegacy(disk, 5);
      const files = disk.mount();
      const crashAfter = async (from: string, to: string): Promise<void> => {
        await files[step]!(from, to);
        if (to.includes('snapshot')) disk.crash();
      };
      await assert.rejects(open(disk, { fileSystem: { ...files, [step]: crashAfter } }), /the process has exited/);
      assert.equal(await stateAfterRestart(disk), 'state 5', `${step}, seed ${seed}`);
      assertOnly(disk, 5);
    }
});

test('after a rollback, the newer snapshot of 0.11.0 replaces the file that it left behind', async () => {
  const disk = await diskWithSnapshot(5);
  const newer = (await diskWithSnapshot(9)).contents(pathOf(9, 'state'));
  await replaceFile(disk.mount(), directory, `${stem(9)}.snap`, newer);
  disk.remove(pathOf(5, 'snap'));
  assert.equal(await stateAfterRestart(disk), 'state 9');
  assertOnly(disk, 9);
});

test('if a copy of the directory turned the link into a file, that file never replaces the snapshot', async () => {
  const disk = await diskWithSnapshot(5);
  await replaceFile(disk.mount(), directory, `${stem(5)}.snap`, Buffer.from(`${stem(5)}.state`));
  assert.equal(await stateAfterRestart(disk), 'state 5');
  assertOnly(disk, 5);
});

test('copies of a snapshot with other names are neither used nor removed', async () => {
  const disk = await diskWithSnapshot(5);
  const copies = [`${stem(3)}.snap.bak`, `${stem(9)}.state.gz`, `old-${stem(3)}.state`];
  for (const name of copies) await replaceFile(disk.mount(), directory, name, Buffer.from('a copy'));
  assert.equal(await stateAfterRestart(disk), 'state 5');
  for (const name of copies) assert.ok(disk.list(directory).includes(name), name);
});

test('a link without its target does not displace an older snapshot', async () => {
  const disk = await diskWithSnapshot(5);
  disk.link(`${stem(9)}.state`, pathOf(9, 'snap'));
  assert.equal(await stateAfterRestart(disk), 'state 5');
  assertOnly(disk, 5);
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
    else disk.remove(pathOf(5, 'snap'));
    for (const name of disk.list(directory)) if (/^(log|newest)-/.test(name)) disk.remove(`${directory}/${name}`);
    await assert.rejects(open(disk), { code: 'corrupt' });
    disk.remove(`${directory}/identity.json`);
    await assert.rejects(open(disk), /identity\.json is missing/);
  }
});

test('on a file system without links, snapshots work and one warning explains the rollback', async () => {
  const disk = await diskWithSnapshot(5);
  const warnings: string[] = [];
  const storage = await open(disk, {
    fileSystem: { ...disk.mount(), link: () => Promise.reject(new Error('EPERM')) },
    logger: { ...silentLogger, warn: (_fields, message) => warnings.push(message) },
  });
  await writeState(storage, metadataOf(9, 1), 'state 9');
  await storage.close();
  assert.deepEqual(snapshotFiles(disk), [`${stem(9)}.state`]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0]!, /before a rollback to 0\.11\.0/);
});
