import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DiskStorage } from '#raft';
import { SimulatedDisk } from '#raft/testing';
import { turn } from '#testing';
import { readBlockBytes, Volume } from './volume.ts';

test('the space of a volume stays the same while a snapshot replaces another one', async (t) => {
  const disk = new SimulatedDisk();
  const fileSystem = disk.mount();
  const storage = await DiskStorage.open({ directory: '/data', fileSystem, segmentBytes: 65_536 });
  t.after(() => storage.close());
  const space = async () => {
    const volume = new Volume(storage, 65_536, async () => 1e6 - disk.usedBytes);
    await volume.measure();
    return volume.space!;
  };
  const write = async (index: number) => {
    const file = await storage.writeSnapshot({ index, term: 1, confState: storage.initialState().confState });
    await file.write(new Uint8Array(200_000));
    return file;
  };
  await (await write(1)).finish();
  await turn();
  const before = await space();
  assert.ok(Math.abs(before.usableBytes - 1e6) < 1_000);
  const sync = t.mock.method(fileSystem, 'syncDirectory', async () => assert.deepEqual(await space(), before));
  for (const end of ['abort', 'finish'] as const) {
    const file = await write(2);
    assert.deepEqual(await space(), before);
    await file[end]();
    assert.deepEqual(await space(), before);
  }
  assert.equal(sync.mock.callCount(), 1);
});

test('the unit of blocks is not the preferred size of a transfer', async () => {
  assert.equal(await readBlockBytes('.', { bsize: 2 ** 30, frsize: 4_096 }), 4_096);
  if (process.platform === 'linux') assert.ok((await readBlockBytes('.', { bsize: 2 ** 30 })) < 2 ** 30);
});
