import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, silentLogger } from '#base';
import { HandClock, seedCount, turn } from '#testing';
import { type Entry, EntryType, type HardState } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import { codeOf } from '../test/cluster.ts';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { allOf, entriesOf, metadataOf, writeState } from '../test/storage.ts';
import { DiskStorage, type DiskStorageOptions } from './disk-storage.ts';
import { segmentName } from './segment-file.ts';
import { snapshotName } from './snapshot-directory.ts';

const directory = '/log';

function open(disk: SimulatedDisk, options: Partial<DiskStorageOptions> = {}): Promise<DiskStorage> {
  return DiskStorage.open({
    directory,
    fileSystem: disk.mount(),
    segmentBytes: 65_536,
    random: new SeededRandom(7),
    ...options,
  });
}

function fileOf(sequence: number): string {
  return `${directory}/${segmentName(sequence)}`;
}

/** Runs everything that does not wait for the disk. */
async function settle(): Promise<void> {
  await turn(20);
}

async function isSettled(promise: Promise<unknown>): Promise<boolean> {
  let settled = false;
  const note = (): void => {
    settled = true;
  };
  promise.then(note, note);
  await settle();
  return settled;
}

const snapshotFilesOn = (disk: SimulatedDisk): Set<string> =>
  new Set(disk.list(directory).filter((name) => name.startsWith('snapshot')));

test('appends and votes complete only after a sync (pitfalls 2 and 3)', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 1), { term: 2, vote: 0, commit: 0 });
  await settle();
  disk.holdSyncs = true;
  const vote = storage.append([], { term: 2, vote: 3, commit: 0 });
  assert.equal(await isSettled(vote), false);
  const entries = storage.append(entriesOf(1, 2, 2), undefined);
  assert.equal(await isSettled(entries), false);
  const term = storage.append([], { term: 3, vote: 3, commit: 0 });
  assert.equal(await isSettled(term), false);
  disk.holdSyncs = false;
  disk.releaseSyncs();
  await Promise.all([entries, vote, term]);
  disk.crash();
  const after = await open(disk);
  assert.deepEqual(after.initialState().hardState, { term: 3, vote: 3, commit: 0 });
  assert.equal(after.lastIndex(), 2);
});

test('a write without new data waits for the writes before it', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 1), { term: 2, vote: 0, commit: 0 });
  await settle();
  const syncs = disk.syncs;
  await storage.append([], { term: 2, vote: 0, commit: 1 });
  await storage.append([], undefined);
  assert.equal(disk.syncs, syncs, 'with nothing before it, it costs no sync');
  disk.holdSyncs = true;
  const entries = storage.append(entriesOf(1, 2, 2), undefined);
  const commitOnly = storage.append([], { term: 2, vote: 0, commit: 1 });
  const nothing = storage.append([], undefined);
  assert.deepEqual(await Promise.all([entries, commitOnly, nothing].map(isSettled)), [false, false, false]);
  disk.holdSyncs = false;
  disk.releaseSyncs();
  await Promise.all([entries, commitOnly, nothing]);
});

test('a new commit index alone causes no sync, and after a crash it may be old', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 3), { term: 1, vote: 0, commit: 0 });
  await settle();
  const syncs = disk.syncs;
  await storage.append([], { term: 1, vote: 0, commit: 3 });
  assert.equal(disk.syncs, syncs);
  await storage.append(entriesOf(1, 4, 4), undefined);
  disk.crash();
  assert.equal((await open(disk)).initialState().hardState.commit, 3);
});

for (const restarts of [false, true])
  test(`the commit of a membership change is durable at once${restarts ? ', also after a restart' : ''}`, async () => {
    const disk = new SimulatedDisk();
    let storage = await open(disk);
    const entries = entriesOf(1, 1, 3).map((one) => (one.index === 2 ? { ...one, type: EntryType.confChangeV2 } : one));
    await storage.append(entries, { term: 1, vote: 0, commit: 1 });
    if (restarts) {
      disk.crash();
      storage = await open(disk);
    }
    await storage.append([], { term: 1, vote: 0, commit: 2 });
    await settle();
    const syncs = disk.syncs;
    await storage.append([], { term: 1, vote: 0, commit: 3 });
    assert.equal(disk.syncs, syncs, 'later commits need no sync');
    disk.crash();
    assert.equal((await open(disk)).initialState().hardState.commit, 2);
  });

test('every entry on disk has the commit indexes of earlier writes, even if a write needs several frames', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 5, 1000), { term: 1, vote: 0, commit: 0 });
  await settle();
  disk.holdSyncs = true;
  // While one frame is being written, queue a commit index, and then more than a segment can hold.
  const writes = [storage.append(entriesOf(1, 6, 6), undefined)];
  await settle();
  writes.push(storage.append([], { term: 1, vote: 0, commit: 5 }));
  for (let index = 7; index <= 150; index++) writes.push(storage.append(entriesOf(1, index, index, 1000), undefined));
  for (const write of writes) write.catch(() => undefined);
  for (let frame = 0; frame < 2; frame++) {
    disk.releaseSyncs();
    await settle();
  }
  disk.crash();
  const after = await open(disk);
  assert.ok(after.lastIndex() > 6 && after.lastIndex() < 150, `${after.lastIndex()} entries are there`);
  assert.equal(after.initialState().hardState.commit, 5);
});

test('appends during a sync share the next one (group commit)', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 1), undefined);
  await settle();
  const syncs = disk.syncs;
  disk.holdSyncs = true;
  const appends = [storage.append(entriesOf(1, 2, 2), undefined)];
  await settle();
  for (let index = 3; index <= 50; index++) appends.push(storage.append(entriesOf(1, index, index), undefined));
  disk.holdSyncs = false;
  disk.releaseSyncs();
  await Promise.all(appends);
  assert.equal(disk.syncs, syncs + 2);
});

test('after the first failed sync the log ends: it does not try again, even if the next sync would succeed (pitfall 4)', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 1), undefined);
  await settle();
  disk.failNextSync();
  const failed = storage.append(entriesOf(1, 2, 2), undefined);
  await assert.rejects(
    failed,
    (error) => error instanceof RaftError && error.code === 'io' && /log-0+1\.wal/.test(error.message),
  );
  assert.equal(await codeOf(storage.append(entriesOf(1, 2, 2), undefined)), 'io');
  assert.equal(await codeOf(storage.append([], { term: 9, vote: 0, commit: 0 })), 'io');
  disk.crash();
  assert.deepEqual(allOf(await open(disk)), entriesOf(1, 1, 1));
});

test('a full disk is detected before a write fails, and writes continue when there is space (pitfall 5)', async () => {
  const disk = new SimulatedDisk();
  const clock = new HandClock();
  const said: string[] = [];
  const say = (_: object, message: string): void => void said.push(message);
  const storage = await open(disk, { clock, logger: { ...silentLogger, info: say, error: say } });
  await storage.append(entriesOf(1, 1, 1, 1000), undefined);
  await settle();
  assert.equal(storage.isFull, false);
  said.length = 0;
  disk.capacityBytes = disk.usedBytes;
  let last = 1;
  // The first segment and a spare one exist. The full disk is detected when the spare is used, with a whole segment
  // left.
  while (!storage.isFull) {
    last++;
    await storage.append(entriesOf(1, last, last, 1000), undefined);
    await settle();
  }
  assert.ok(last > 50 && last < 80);
  for (let i = 0; i < 40; i++) {
    last++;
    await storage.append(entriesOf(1, last, last, 1000), undefined);
  }
  const waiting = storage.append(entriesOf(1, last + 1, last + 100, 1000), { term: 2, vote: 1, commit: 0 });
  assert.equal(await isSettled(waiting), false);
  assert.equal(storage.lastIndex(), last + 100);
  assert.equal(allOf(storage).length, last + 100);
  disk.capacityBytes = Number.POSITIVE_INFINITY;
  clock.pass(1000);
  await waiting;
  await storage.append(entriesOf(1, last + 101, last + 101), undefined);
  assert.equal(storage.isFull, false);
  assert.deepEqual(said, ['the disk is full', 'the log is writable again']);
  disk.crash();
  assert.equal((await open(disk)).lastIndex(), last + 101);
});

test('creating a log on a full disk fails at once and leaves no lock', async () => {
  const disk = new SimulatedDisk({ capacityBytes: 10_000 });
  assert.equal(await codeOf(open(disk)), 'disk-full');
  disk.capacityBytes = Number.POSITIVE_INFINITY;
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 1), undefined);
});

test('a log that waits for space can be closed', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 1), undefined);
  await settle();
  disk.capacityBytes = disk.usedBytes;
  const waiting = storage.append(entriesOf(1, 2, 500, 1000), undefined);
  const code = codeOf(waiting);
  await settle();
  await storage.close();
  assert.equal(await code, 'io');
});

test('a power failure loses no acknowledged data and keeps only complete appends (pitfalls 6 and 7)', async () => {
  for (let seed = 1; seed <= seedCount(60); seed++) await powerCut(seed);
});

/** Appends at random, simulates a power failure, and compares the result with what was acknowledged. */
async function powerCut(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const disk = new SimulatedDisk({ random });
  /** The log after each append, in order. */
  const states: { entries: readonly Entry[]; hardState: HardState; first: number }[] = [
    { entries: [], hardState: { term: 0, vote: 0, commit: 0 }, first: 1 },
  ];
  let durable = 0;
  for (let life = 0; life < 4; life++) {
    const storage = await open(disk, { random, cacheBytes: random.below(3) * 4000 });
    const now = { entries: allOf(storage), hardState: storage.initialState().hardState, first: storage.firstIndex() };
    const found = states.findLastIndex((state) => isSame(state, now));
    assert.ok(found >= durable, `seed ${seed}, life ${life}: state ${found} was found, ${durable} was acknowledged`);
    states.length = found + 1;
    durable = found;
    const appends = random.below(40);
    for (let i = 0; i < appends; i++) {
      const { term, commit } = storage.initialState().hardState;
      const last = storage.lastIndex();
      const from = Math.max(commit + 1, last + 1 - random.below(3));
      const newTerm = term + (from <= last || random.below(8) === 0 ? 1 : 0);
      const entries = entriesOf(newTerm, from, from + random.below(4) - 1, random.below(3000));
      const isCut = entries.length > 0 ? entries.at(-1)!.index : Math.max(last, 0);
      const hardState = {
        term: newTerm,
        vote: random.below(4),
        commit: Math.max(commit, Math.min(isCut, last) - random.below(5)),
      };
      const written = storage.append(entries, hardState);
      const at = states.length;
      states.push({ entries: allOf(storage), hardState, first: storage.firstIndex() });
      written.then(
        () => {
          if (hardState.term !== term || entries.length > 0) durable = Math.max(durable, at);
        },
        () => {},
      );
      if (random.below(3) === 0) await written;
      else if (random.below(2) === 0) await Promise.resolve();
      if (random.below(20) === 0) await settle();
    }
    disk.crash();
  }
}

/** Whether the content is the same, apart from compacted entries and an older commit index. */
function isSame(
  expected: { entries: readonly Entry[]; hardState: HardState },
  found: { entries: readonly Entry[]; hardState: HardState },
): boolean {
  const sameState =
    expected.hardState.term === found.hardState.term &&
    expected.hardState.vote === found.hardState.vote &&
    expected.hardState.commit >= found.hardState.commit;
  const key = (entries: readonly Entry[]): string =>
    entries.map(({ index, term, data }) => `${index}:${term}:${data.length}`).join();
  return sameState && key(expected.entries) === key(found.entries);
}

test('a flipped bit in acknowledged data causes an error with file and offset (pitfall 6)', async () => {
  const make = async (): Promise<SimulatedDisk> => {
    const disk = new SimulatedDisk();
    const storage = await open(disk);
    for (let index = 1; index <= 30; index++) await storage.append(entriesOf(1, index, index, 700), undefined);
    await storage.close();
    return disk;
  };
  const contents = (await make()).contents(fileOf(1));
  const end = contents.findLastIndex((byte) => byte !== 0);
  for (let at = 0; at <= end; at += 149) {
    const disk = await make();
    disk.flipBit(fileOf(1), at);
    // Only padding can change unnoticed. It contains no data.
    try {
      const storage = await open(disk);
      assert.equal(storage.lastIndex(), 30, `byte ${at}: entries were cut silently`);
      assert.equal(contents[at], 0, `byte ${at}: the damage was not seen`);
    } catch (error) {
      assert.ok(error instanceof RaftError && error.code === 'corrupt', String(error));
      assert.match(error.message, /log-0+1\.wal at offset \d+/);
    }
  }
});

test('a missing or shortened file of the log causes an error', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  for (let index = 1; index <= 200; index++) await storage.append(entriesOf(1, index, index, 1000), undefined);
  await storage.close();
  disk.truncate(fileOf(2), 30_000);
  await assert.rejects(open(disk), /log-0+2\.wal at offset \d+/);
  disk.remove(fileOf(2));
  await assert.rejects(open(disk), /log-0+2\.wal is missing/);
});

test('entries that are read from disk later are checked again', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk, { cacheBytes: 0 });
  await storage.append(entriesOf(1, 1, 10, 700), undefined);
  disk.flipBit(fileOf(1), 3000);
  assert.throws(() => allOf(storage), /log-0+1\.wal at offset \d+.*checksum mismatch in entry/);
});

test('the latest write stays in memory, and earlier ones only for followers', async () => {
  for (const hasFollowers of [false, true]) {
    const storage = await open(new SimulatedDisk());
    if (hasFollowers) storage.noteOtherMembers();
    const entries = entriesOf(1, 1, 2, 400_000);
    for (const entry of entries) await storage.append([entry], undefined);
    const areCached = storage.entries(1, 3, 1e6)!.map((entry, at) => entry === entries[at]);
    assert.deepEqual(areCached, [hasFollowers, true]);
  }
});

test('after a power failure, a snapshot is complete or does not exist (pitfall 7)', async () => {
  for (let seed = 1; seed <= 50; seed++) {
    const random = new SeededRandom(seed);
    const disk = new SimulatedDisk({ random });
    const storage = await open(disk);
    await storage.append(entriesOf(1, 1, 20), { term: 1, vote: 0, commit: 20 });
    await writeState(storage, metadataOf(5, 1), 'five');
    let finished = false;
    const writing = writeState(storage, metadataOf(10, 1), 'ten'.padEnd(5000, '.')).then(
      () => {
        finished = true;
      },
      () => {},
    );
    for (let i = random.below(30); i > 0; i--) await Promise.resolve();
    const wasFinished = finished;
    disk.crash();
    await writing;
    const after = await open(disk);
    const stored = await after.openSnapshot();
    const { index } = stored!.metadata;
    assert.ok(index === 10 || (index === 5 && !wasFinished), `seed ${seed}: the snapshot of ${index} is there`);
    let text = '';
    for await (const chunk of stored!.chunks()) text += Buffer.from(chunk).toString();
    assert.equal(text, index === 5 ? 'five' : 'ten'.padEnd(5000, '.'));
    assert.deepEqual(snapshotFilesOn(disk), new Set([snapshotName(stored!.metadata)]));
    await after.close();
  }
});

test("if a leader's snapshot is durable but the log does not refer to it yet, the log starts with it after a restart", async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 5), { term: 1, vote: 1, commit: 3 });
  await writeState(storage, metadataOf(50, 4), 'fifty');
  disk.crash();
  const after = await open(disk);
  assert.deepEqual([after.firstIndex(), after.lastIndex(), after.term(50)], [51, 50, 4]);
  assert.deepEqual(after.initialState().hardState, { term: 4, vote: 0, commit: 50 });
  await after.append(entriesOf(4, 51, 52), undefined);
  disk.crash();
  assert.deepEqual(allOf(await open(disk)), entriesOf(4, 51, 52));
});

test('a snapshot with a flipped bit causes an error with file and offset', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 5), { term: 1, vote: 0, commit: 5 });
  await writeState(storage, metadataOf(5, 1), 'the state');
  const name = disk.list(directory).find((file) => file.startsWith('snapshot'))!;
  disk.flipBit(`${directory}/${name}`, disk.contents(`${directory}/${name}`).length - 20);
  const stored = await storage.openSnapshot();
  await assert.rejects(async () => {
    for await (const _ of stored!.chunks());
  }, /snapshot-.*\.state at offset \d+/);
});

test('segments that a snapshot covers are removed, and the remaining ones are complete without them', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  for (let index = 1; index <= 400; index++)
    await storage.append(entriesOf(3, index, index, 1000), { term: 3, vote: 2, commit: index - 1 });
  await writeState(storage, metadataOf(390, 3), 'state');
  storage.compact(380);
  await settle();
  const segments = disk.list(directory).filter((name) => name.endsWith('.wal'));
  assert.equal(segments.length, 1);
  disk.crash();
  const after = await open(disk);
  assert.equal(after.initialState().hardState.vote, 2);
  assert.equal(after.lastIndex(), 400);
  assert.ok(after.firstIndex() <= 381);
  assert.deepEqual(allOf(after), entriesOf(3, after.firstIndex(), 400, 1000));
});

test('a directory of another node, cluster or process is refused', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk, { nodeId: 5, clusterId: 'mine' });
  assert.equal(await codeOf(open(disk)), 'foreign');
  await storage.close();
  assert.equal(await codeOf(open(disk, { nodeId: 6 })), 'foreign');
  assert.equal(await codeOf(open(disk, { clusterId: 'theirs' })), 'foreign');
  const again = await open(disk);
  assert.deepEqual([again.nodeId, again.clusterId], [5, 'mine']);
  assert.equal(await codeOf(again.adoptCluster('theirs')), 'foreign');
});

test('an entry that is larger than a segment gets a larger segment', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  const entries = [...entriesOf(1, 1, 3, 1000), ...entriesOf(1, 4, 4, 300_000), ...entriesOf(1, 5, 5)];
  await storage.append(entries, { term: 1, vote: 0, commit: 0 });
  disk.crash();
  assert.deepEqual(allOf(await open(disk)), entries);
});

for (const indexes of [
  [5, 9],
  [9, 5],
  [9, 9],
] as const)
  for (const slowSync of [1, 2])
    test(`if snapshots ${indexes.join(' and ')} finish together and sync ${slowSync} is slow, only the newest remains`, async () => {
      const disk = new SimulatedDisk();
      const files = disk.mount();
      let syncsUntilSlow = 0;
      const syncDirectory = async (path: string): Promise<void> => {
        if (--syncsUntilSlow === 0) await settle();
        await files.syncDirectory(path);
      };
      const storage = await open(disk, { fileSystem: { ...files, syncDirectory } });
      await (await storage.writeSnapshot(metadataOf(2, 1))).finish();
      const snapshots = await Promise.all(indexes.map((index) => storage.writeSnapshot(metadataOf(index, 1))));
      await settle();
      syncsUntilSlow = slowSync;
      await Promise.all(snapshots.map((file) => file.finish()));
      const newest = metadataOf(9, 1);
      assert.equal((await storage.openSnapshot())?.metadata.index, 9);
      await storage.applySnapshot(newest, undefined);
      assert.deepEqual(snapshotFilesOn(disk), new Set([snapshotName(newest)]));
      await storage.close();
    });

test('a snapshot that cannot be renamed leaves no file, and does not prevent the next one', async () => {
  const disk = new SimulatedDisk();
  const files = disk.mount();
  const rename = (from: string, to: string): Promise<void> =>
    to.endsWith(snapshotName(metadataOf(5, 1))) ? Promise.reject(new Error('no rename')) : files.rename(from, to);
  const storage = await open(disk, { fileSystem: { ...files, rename } });
  const failing = await storage.writeSnapshot(metadataOf(5, 1));
  const next = await storage.writeSnapshot(metadataOf(9, 1));
  await Promise.all([assert.rejects(failing.finish(), /no rename/), next.finish()]);
  assert.ok(!disk.list(directory).some((name) => /^snapshot.*tmp$/.test(name)));
  assert.equal((await storage.openSnapshot())?.metadata.index, 9);
  await storage.close();
});

test('if the directory cannot be synced after a rename, the snapshot fails with that error', async () => {
  const disk = new SimulatedDisk();
  const files = disk.mount();
  let failsSync = false;
  const syncDirectory = (path: string): Promise<void> =>
    failsSync ? Promise.reject(new Error('no sync')) : files.syncDirectory(path);
  const storage = await open(disk, { fileSystem: { ...files, syncDirectory } });
  await (await storage.writeSnapshot(metadataOf(2, 1))).finish();
  const failing = await storage.writeSnapshot(metadataOf(5, 1));
  await settle();
  failsSync = true;
  await assert.rejects(failing.finish(), /no sync/);
  failsSync = false;
  assert.equal((await storage.openSnapshot())?.metadata.index, 2);
  assert.equal(storage.reclaimableBytes, 0);
  await storage.close();
});

test('after a crash, a snapshot that was ahead of the log replaces it', async () => {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  await storage.append(entriesOf(1, 1, 3), { term: 1, vote: 0, commit: 3 });
  await writeState(storage, metadataOf(5, 1), 'state');
  disk.crash();
  const after = await open(disk);
  assert.deepEqual([after.firstIndex(), after.lastIndex(), after.initialState().hardState.commit], [6, 5, 5]);
  await after.append(entriesOf(1, 6, 6), undefined);
  disk.crash();
  assert.deepEqual(allOf(await open(disk)), entriesOf(1, 6, 6));
});
