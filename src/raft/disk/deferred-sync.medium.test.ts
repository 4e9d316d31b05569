import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Logger, SeededRandom, silentLogger, utf8 } from '#base';
import { HandClock, turn, until } from '#testing';
import { quiet, TestCluster } from '../test/cluster.ts';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { allOf, entriesOf, metadataOf, writeState } from '../test/storage.ts';
import { DiskStorage } from './disk-storage.ts';
import { segmentName } from './segment-file.ts';

const firstSegment = `/log/${segmentName(1)}`;

function open(disk: SimulatedDisk, clock = new HandClock(), logger: Logger = silentLogger): Promise<DiskStorage> {
  const options = { directory: '/log', nodeId: 1, segmentBytes: 65_536, random: new SeededRandom(1) };
  return DiskStorage.open({ ...options, fileSystem: disk.mount(), fsync: 'everysec', clock, logger });
}

/** A log with one synced entry. `add` appends another as a single node does. */
async function sample() {
  const disk = new SimulatedDisk();
  const clock = new HandClock();
  const storage = await open(disk, clock);
  await storage.append(entriesOf(1, 1, 1), { term: 1, vote: 1, commit: 0 });
  await turn();
  const add = async (): Promise<void> => {
    const index = storage.lastIndex() + 1;
    return storage.append(entriesOf(1, index, index, 2_000), undefined, true);
  };
  const pass = async (ms: number): Promise<void> => {
    clock.pass(ms);
    await turn();
  };
  return { disk, clock, storage, add, pass };
}

async function waits(promise: Promise<unknown>): Promise<boolean> {
  return Promise.race([promise.then(() => false), turn(3).then(() => true)]);
}

test('the writes of one second share one sync, and an idle log has none', async () => {
  const { disk, clock, storage, add, pass } = await sample();
  const before = disk.syncs;
  for (let i = 0; i < 10; i++) await add();
  await pass(999);
  assert.deepEqual([disk.syncs - before, storage.isSynced], [0, false]);
  await pass(1);
  assert.deepEqual([disk.syncs - before, storage.isSynced, clock.pendingTimers], [1, true, 0]);
  disk.crash();
  assert.equal((await open(disk)).lastIndex(), 11);
});

test('writes go on during a slow sync, and wait once the disk is two seconds behind', async () => {
  const { disk, add, pass } = await sample();
  disk.holdSyncs = true;
  await add();
  await pass(2_000);
  assert.equal(await waits(add()), false);
  await pass(1);
  const late = add();
  assert.ok(await waits(late));
  assert.equal(disk.heldSyncs, 1);
  disk.holdSyncs = false;
  disk.releaseSyncs();
  await late;
  disk.holdSyncs = true;
  assert.equal(await waits(add()), false);
});

test('a failed sync ends the log without a further write', async () => {
  const { disk, storage, add, pass } = await sample();
  await add();
  disk.failNextSync();
  await pass(1_000);
  assert.match(String(storage.failure), /log-0+1\.wal: EIO/);
  await assert.rejects(add(), { code: 'io' });
  await assert.rejects(storage.sync(), { code: 'io' });
});

const syncing: Record<string, (storage: DiskStorage) => Promise<void> | undefined> = {
  'a stop': (storage) => storage.close(),
  'a request': (storage) => storage.sync(),
  'a new term': (storage) => storage.append([], { term: 2, vote: 1, commit: 0 }, true),
  'a write that other nodes may get': (storage) => storage.append(entriesOf(1, 12, 12), undefined),
};
for (const [what, cause] of Object.entries(syncing))
  test(`${what} syncs all earlier writes`, async () => {
    const { disk, storage, add } = await sample();
    for (let i = 0; i < 10; i++) await add();
    await cause(storage);
    disk.crash();
    assert.deepEqual(allOf(await open(disk)), allOf(storage));
  });

const damages = { zeros: new Uint8Array(512), 'other bytes': new Uint8Array(100).fill(7) };
for (const [what, bytes] of Object.entries(damages))
  test(`${what} in a frame end the log there before its sync, and are an error after it`, async () => {
    for (let position = 1_024; position < 6_000; position += 512)
      for (const isSynced of [false, true]) {
        const { disk, add, pass } = await sample();
        for (let i = 0; i < 3; i++) await add();
        if (isSynced) await pass(1_000);
        disk.endProcess();
        disk.overwrite(firstSegment, position, bytes);
        if (isSynced) await assert.rejects(open(disk), { code: 'corrupt', message: /log-0+1\.wal at offset/ });
        else assert.ok((await open(disk)).lastIndex() < 4);
      }
  });

test('a kill loses nothing, and a power failure leaves a prefix that lacks at most two seconds of writes', async () => {
  let losses = 0;
  for (let seed = 1; seed <= Number(process.env['SEEDS'] ?? 40); seed++) {
    const random = new SeededRandom(seed);
    const disk = new SimulatedDisk({ random });
    const clock = new HandClock();
    const history: ReturnType<typeof entriesOf> = [];
    let storage = await open(disk, clock);
    for (let term = 1; term <= 6; term++) {
      const acknowledged = [{ index: history.length, atMs: Number.NEGATIVE_INFINITY }];
      await storage.append([], { term, vote: 1, commit: history.length });
      for (let steps = random.below(150); steps > 0; steps--) {
        const index = history.length + 1;
        const commit = acknowledged.at(-1)!.index;
        const entries = entriesOf(term, index, index, random.below(random.below(4) === 0 ? 6_000 : 200));
        history.push(...entries);
        Promise.resolve(storage.append(entries, { term, vote: 1, commit }, true)).then(
          () => acknowledged.push({ index, atMs: clock.monotonicMs() }),
          () => {},
        );
        if (random.below(20) === 0) disk.holdSyncs = !disk.holdSyncs;
        if (!disk.holdSyncs || random.below(10) === 0) disk.releaseSyncs();
        if (!disk.holdSyncs && commit > 0 && random.below(30) === 0) {
          await writeState(storage, metadataOf(commit, history[commit - 1]!.term), 'state');
          storage.compact(commit);
        }
        await turn();
        clock.pass(random.below(200));
      }
      const isKill = random.below(3) === 0;
      const last = acknowledged.at(-1)!;
      const safe = isKill ? last : acknowledged.findLast(({ atMs }) => atMs <= last.atMs - 2_001)!;
      if (isKill) disk.endProcess();
      else disk.crash();
      storage = await open(disk, clock);
      assert.ok(storage.lastIndex() >= safe.index, `seed ${seed}: ${storage.lastIndex()} of ${safe.index}`);
      assert.equal(storage.initialState().hardState.term, term);
      if (storage.lastIndex() < last.index) losses++;
      history.length = storage.lastIndex();
      assert.deepEqual(allOf(storage), history.slice(storage.firstIndex() - 1), `seed ${seed}`);
    }
  }
  assert.ok(losses > 0, 'no power failure has met an unsynced write');
});

test('a node syncs everything before it admits a second member, then each write, and says so once', async () => {
  await using cluster = new TestCluster();
  const disk = new SimulatedDisk();
  const warnings: unknown[] = [];
  const storage = await open(disk, new HandClock(), { ...silentLogger, warn: (_, message) => warnings.push(message) });
  const node = await cluster.start(1, { bootstrap: { context: utf8('n1') } }, storage);
  await cluster.start(2);
  await cluster.write('first=1');
  disk.holdSyncs = true;
  await node.propose(utf8('unsynced=1'));
  const admitted = node.changeMembership({ type: 'add-learner', id: 2, context: utf8('n2') });
  await quiet();
  assert.deepEqual([node.status().confState.learners, cluster.map(2).applied], [[], []]);
  disk.holdSyncs = false;
  disk.releaseSyncs();
  await admitted;
  await until('the learner has the log', () => cluster.map(2).values.has('unsynced'));
  assert.deepEqual([storage.isSynced, storage.fsync], [true, 'always']);
  disk.holdSyncs = true;
  const written = node.propose(utf8('synced=1'));
  await quiet();
  assert.ok(await waits(written));
  disk.holdSyncs = false;
  disk.releaseSyncs();
  await written;
  assert.equal(warnings.length, 1);
});
