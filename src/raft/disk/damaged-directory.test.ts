import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { restoreState } from '../startup.ts';
import { TextMap } from '../test/cluster.ts';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { allOf, entriesOf, metadataOf, writeState } from '../test/storage.ts';
import { DiskStorage, type DiskStorageOptions } from './disk-storage.ts';
import { readSmallFile, replaceFile, syncDirectories } from './durable-file.ts';
import { NewestSegment } from './newest-segment.ts';
import { snapshotName } from './snapshot-directory.ts';

const directory = '/log';

function open(disk: SimulatedDisk, options: Partial<DiskStorageOptions> = {}): Promise<DiskStorage> {
  return DiskStorage.open({ directory, fileSystem: disk.mount(), segmentBytes: 65_536, ...options });
}

function failWith(code: string): Promise<never> {
  return Promise.reject(Object.assign(new Error(code), { code }));
}

test('a log whose identity is damaged or missing does not get a new identity', async () => {
  const disk = new SimulatedDisk();
  await (await open(disk)).close();
  for (const text of ['{"format', 'null']) {
    await replaceFile(disk.mount(), directory, 'identity.json', utf8(text));
    await assert.rejects(open(disk), { code: 'corrupt', message: /identity\.json/ });
  }
  disk.remove(`${directory}/identity.json`);
  await assert.rejects(open(disk), { code: 'foreign', message: /identity\.json is missing/ });
});

test('a cluster id that is assigned later protects the log after a power failure', async () => {
  for (const isOption of [false, true]) {
    const disk = new SimulatedDisk();
    await (await open(disk)).close();
    if (isOption) await open(disk, { clusterId: 'ours' });
    else await (await open(disk)).adoptCluster('ours');
    disk.crash();
    await assert.rejects(open(disk, { clusterId: 'theirs' }), /belongs to cluster ours/);
  }
});

test('the log is not discarded for a snapshot that is not on the disk', async () => {
  const storage = await open(new SimulatedDisk());
  await storage.append(entriesOf(1, 1, 5), undefined);
  await assert.rejects(storage.applySnapshot(metadataOf(9, 1), undefined), { code: 'refused' });
  await writeState(storage, metadataOf(3, 1), 'three');
  await assert.rejects(storage.applySnapshot(metadataOf(9, 1), undefined), { code: 'refused' });
  assert.deepEqual(allOf(storage), entriesOf(1, 1, 5));
  await storage.close();
});

test('a log that ends before its commit index is rejected', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 5), { term: 1, vote: 0, commit: 6 });
  await storage.close();
  await assert.rejects(open(disk), /the commit index is 6, but the log ends at 5/);
});

test('a log whose snapshot is missing or too old is rejected', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  const old = metadataOf(8, 1);
  const latest = metadataOf(9, 1);
  await writeState(storage, old, 'eight');
  const oldBytes = await readSmallFile(disk.mount(), directory, snapshotName(old));
  await writeState(storage, latest, 'nine');
  await storage.applySnapshot(latest, { term: 1, vote: 0, commit: 9 });
  await storage.close();
  disk.remove(`${directory}/${snapshotName(latest)}`);
  await assert.rejects(open(disk), /begins at 10, but there is no snapshot/);
  await replaceFile(disk.mount(), directory, snapshotName(old), oldBytes!);
  await assert.rejects(open(disk), /begins at 10, after the snapshot at index 8/);
});

test('a snapshot with a missing chunk is rejected, although all its checksums are correct', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  const metadata = metadataOf(5, 1);
  const file = await storage.writeSnapshot(metadata);
  const lost = '["key","value"]';
  for (const chunk of ['[', lost, ']']) await file.write(utf8(chunk));
  await file.finish();
  const bytes = Buffer.from((await readSmallFile(disk.mount(), directory, snapshotName(metadata)))!);
  const at = bytes.indexOf(lost);
  const chunkHeaderBytes = 8;
  const rest = Buffer.concat([bytes.subarray(0, at - chunkHeaderBytes), bytes.subarray(at + lost.length)]);
  await replaceFile(disk.mount(), directory, snapshotName(metadata), rest);
  await assert.rejects(restoreState(storage, new TextMap()), { code: 'corrupt', message: /the trailer specifies 17/ });
  await storage.close();
});

test('a failed sync of a directory is an error, except for a parent that does not allow it', async () => {
  const sync = (failing: string, code: string): Promise<void> => {
    const syncDirectory = async (path: string) => (path === failing ? failWith(code) : undefined);
    return syncDirectories({ ...new SimulatedDisk().mount(), syncDirectory }, '/data/log');
  };
  await sync('/data', 'EACCES');
  await assert.rejects(sync('/data', 'EIO'), { code: 'io' });
  await assert.rejects(sync('/data/log', 'EACCES'), { code: 'io' });
  await assert.rejects(sync('/data/log', 'ENOSPC'), { code: 'ENOSPC' });
});

test('the marker of the newest segment recovers from a deletion and tolerates a full disk, but not an I/O error', async () => {
  const disk = new SimulatedDisk();
  disk.makeDirectory(directory);
  const fileSystem = { ...disk.mount() };
  const marker = new NewestSegment(fileSystem, directory);
  await marker.advance(1);
  disk.remove(`${directory}/newest-1`);
  await marker.advance(2);
  await marker.advance(3);
  assert.deepEqual(disk.list(directory), ['newest-3']);
  fileSystem.rename = () => failWith('ENOSPC');
  await marker.advance(4);
  assert.equal(marker.sequence, 3);
  fileSystem.rename = () => failWith('EIO');
  await assert.rejects(marker.advance(4), { code: 'EIO' });
});
