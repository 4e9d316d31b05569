import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { DiskStorage } from './disk/disk-storage.ts';
import { bootstrapWithState, restoreState } from './startup.ts';
import { TextMap } from './test/cluster.ts';
import { SimulatedDisk } from './test/simulated-disk.ts';
import { confStateOf, metadataOf, writeState } from './test/storage.ts';

function open(disk: SimulatedDisk): Promise<DiskStorage> {
  return DiskStorage.open({ directory: '/log', fileSystem: disk.mount(), segmentBytes: 65_536 });
}

/** A state whose snapshot is one chunk, which is too large for one write. */
function largeState(): TextMap {
  const machine = new TextMap();
  machine.values.set('key', '0123456789'.repeat(110_000));
  machine.chunkBytes = 2_000_000;
  return machine;
}

test('the state with which a cluster was bootstrapped survives a power failure', async () => {
  const disk = new SimulatedDisk();
  const machine = largeState();
  await bootstrapWithState(await open(disk), machine, 7, utf8('name'));
  assert.deepEqual(machine.memberships, [{ context: 'name', confState: confStateOf(7), index: 1 }]);
  disk.crash();
  const storage = await open(disk);
  const restored = new TextMap();
  assert.deepEqual(await restoreState(storage, restored), { index: 1, term: 1, confState: confStateOf(7) });
  assert.ok(restored.values.get('key') === machine.values.get('key'));
  await storage.close();
});

test('a node that has already voted does not bootstrap a cluster', async () => {
  const storage = await open(new SimulatedDisk());
  const hardState = { term: 3, vote: 2, commit: 0 };
  await storage.append([], hardState);
  assert.equal(await bootstrapWithState(storage, new TextMap(), 7), undefined);
  assert.deepEqual(storage.initialState().hardState, hardState);
  await storage.close();
});

test('if the initial state does not fit on the disk, the log stays empty', async () => {
  const disk = new SimulatedDisk({ capacityBytes: 500_000 });
  const storage = await open(disk);
  const machine = largeState();
  await assert.rejects(bootstrapWithState(storage, machine, 7), { code: 'ENOSPC' });
  assert.equal(storage.lastIndex(), 0);
  assert.equal(machine.openSnapshots, 0);
  assert.doesNotMatch(String(disk.list('/log')), /snapshot/);
  await storage.close();
});

test('a snapshot that cannot be restored prevents the start', async () => {
  const storage = await open(new SimulatedDisk());
  await writeState(storage, metadataOf(5, 1), 'invalid');
  await assert.rejects(restoreState(storage, new TextMap()), { code: 'state-machine' });
  await storage.close();
});
