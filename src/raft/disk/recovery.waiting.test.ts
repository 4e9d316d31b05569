import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { turn } from '#testing';
import { codeOf } from '../test/cluster.ts';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { allOf, entriesOf, metadataOf, writeState } from '../test/storage.ts';
import { DiskStorage } from './disk-storage.ts';

const directory = '/var/node/log';

function open(disk: SimulatedDisk): Promise<DiskStorage> {
  const random = new SeededRandom(7);
  return DiskStorage.open({ directory, fileSystem: disk.mount(), segmentBytes: 65_536, random });
}

/** Runs `body` with different seeds, because each disk loses other parts of the data that is not durable. */
async function onManyDisks(body: (disk: SimulatedDisk, seed: number) => Promise<void>): Promise<void> {
  for (let seed = 1; seed <= 30; seed++) await body(new SimulatedDisk({ random: new SeededRandom(seed) }), seed);
}

/** A process writes, and is killed before its sync. */
async function isKilled(disk: SimulatedDisk, write: () => Promise<void>): Promise<void> {
  await turn(20);
  disk.holdSyncs = true;
  write().catch(() => {});
  await turn(20);
  assert.equal(disk.heldSyncs, 1);
  disk.endProcess();
}

/** The sync of a process fails, and the process ends. */
async function fails(disk: SimulatedDisk, write: () => Promise<void>): Promise<void> {
  await turn(20);
  disk.failNextSync();
  assert.equal(await codeOf(write()), 'io');
  disk.endProcess();
}

for (const [how, end] of [
  ['was killed before it synced', isKilled],
  ['ended because a sync failed', fails],
] as const) {
  test(`data of a process that ${how} is durable once the log is open again (pitfall 39)`, async () => {
    await onManyDisks(async (disk, seed) => {
      const first = await open(disk);
      await first.append(entriesOf(1, 1, 1), { term: 1, vote: 2, commit: 0 });
      await end(disk, () => first.append(entriesOf(2, 2, 3, 700), { term: 2, vote: 3, commit: 1 }));
      const again = await open(disk);
      const found = { entries: allOf(again), hardState: again.initialState().hardState };
      assert.equal(found.entries.length, 3);
      disk.crash();
      const after = await open(disk);
      assert.deepEqual({ entries: allOf(after), hardState: after.initialState().hardState }, found, `seed ${seed}`);
    });
  });

  test(`new data after that of a process that ${how} leaves no gap in the log (pitfall 39)`, async () => {
    await onManyDisks(async (disk, seed) => {
      const first = await open(disk);
      await end(disk, () => first.append(entriesOf(1, 1, 2, 700), undefined));
      await (await open(disk)).append(entriesOf(1, 3, 3), undefined);
      disk.crash();
      assert.equal((await open(disk)).lastIndex(), 3, `seed ${seed}`);
    });
  });
}

test('a snapshot whose name was not synced is durable once the log is open again (pitfall 39)', async () => {
  await onManyDisks(async (disk, seed) => {
    const first = await open(disk);
    await first.append(entriesOf(1, 1, 20), { term: 1, vote: 0, commit: 20 });
    await writeState(first, metadataOf(5, 1), 'five');
    await turn(20);
    // The process is killed between the rename and the sync of the directory.
    const files = disk.mount();
    const killed = await DiskStorage.open({
      directory,
      fileSystem: {
        ...files,
        lock: async () => async () => {},
        rename: async (from, to) => {
          await files.rename(from, to);
          disk.endProcess();
        },
      },
    });
    assert.ok(await codeOf(writeState(killed, metadataOf(10, 1), 'ten')));
    const again = await open(disk);
    assert.equal((await again.openSnapshot())?.metadata.index, 10);
    again.compact(10);
    disk.crash();
    assert.equal((await (await open(disk)).openSnapshot())?.metadata.index, 10, `seed ${seed}`);
  });
});

test('the parent directories of a new log are durable before its first use, even if a killed process created them', async () => {
  await onManyDisks(async (disk, seed) => {
    if (seed % 2 === 0) {
      await disk.mount().makeDirectory(directory);
      disk.endProcess();
    }
    await (await open(disk)).append(entriesOf(1, 1, 1), undefined);
    disk.crash();
    assert.equal((await open(disk)).lastIndex(), 1, `seed ${seed}`);
  });
});

test('a log that cannot be synced after reading is not opened, and the error names the file', async () => {
  const disk = new SimulatedDisk();
  const first = await open(disk);
  await first.append(entriesOf(1, 1, 1), undefined);
  await first.close();
  disk.failNextSync();
  await assert.rejects(open(disk), /failed to sync .*identity\.json: EIO/);
  assert.equal((await open(disk)).lastIndex(), 1);
});
