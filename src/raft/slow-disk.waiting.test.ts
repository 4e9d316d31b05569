import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom, utf8 } from '#base';
import { until } from '#testing';
import { EntryType } from './core/message.ts';
import { DiskStorage } from './disk/disk-storage.ts';
import { emptyConfState } from './log/storage.ts';
import { quiet, retry, TestCluster, type TextNode } from './test/cluster.ts';
import { SimulatedDisk } from './test/simulated-disk.ts';

// Tests complete nodes whose state is ahead of their disk. `core/apply-limit.test.ts` tests the limit in detail.

const segmentBytes = 65_536;
const patienceMs = 30_000;
const padding = 'x'.repeat(4_000);

/** Three durable voters that are led by node 1. */
class SlowCluster extends TestCluster {
  readonly #disks = new Map<number, SimulatedDisk>();

  constructor() {
    // A slow machine must not cause an election, or the transfer that follows a hung disk.
    super({ electionTicks: 1_000 });
  }

  disk(id: number): SimulatedDisk {
    return this.#disks.get(id)!;
  }

  async found(): Promise<TextNode> {
    const leader = await this.startDurable(1);
    await until('the first node leads', () => leader.status().role === 'leader');
    for (const id of [2, 3]) {
      await this.startDurable(id);
      await leader.changeMembership({ type: 'add-learner', id });
      await retry(() => leader.changeMembership({ type: 'promote', id }));
    }
    await this.untilStored();
    return leader;
  }

  async startDurable(id: number): Promise<TextNode> {
    const random = new SeededRandom(id);
    if (!this.#disks.has(id)) this.#disks.set(id, new SimulatedDisk({ random }));
    const fileSystem = this.disk(id).mount();
    const storage = await DiskStorage.open({ directory: '/log', fileSystem, nodeId: id, segmentBytes, random });
    return this.start(id, id === 1 ? { bootstrap: {} } : {}, storage);
  }

  /** Whether every node has stored the whole log. */
  get isStored(): boolean {
    const { progress, lastIndex } = this.node(1).status();
    return progress.every(({ matchIndex }) => matchIndex === lastIndex);
  }

  async untilStored(): Promise<void> {
    await until('all have stored the log', () => this.isStored);
    await quiet();
  }

  /** Overwrites one key, so that the log grows and the state does not. Returns the last value. */
  async overwrite(count: number): Promise<string> {
    for (let i = 1; i <= count; i++) await this.node(1).propose(utf8(`key=${i}${padding}`));
    return `${count}${padding}`;
  }

  release(id: number): void {
    this.disk(id).holdSyncs = false;
    this.disk(id).releaseSyncs();
  }

  /** Lets node 2 apply several segments of entries, and then find that its disk has room only for a snapshot. */
  async fillWhileAhead(): Promise<string> {
    await this.overwrite(20);
    await this.untilStored();
    this.disk(2).capacityBytes = this.disk(2).usedBytes + segmentBytes / 2;
    this.disk(2).holdSyncs = true;
    const value = await this.overwrite(100);
    await until('node 2 is ahead of its disk', () => this.map(2).values.get('key') === value);
    this.release(2);
    await until('its disk is full', () => this.node(2).stats().isDiskFull);
    return value;
  }
}

for (const [role, id] of [
  ['leader', 1],
  ['follower', 2],
] as const)
  test(`a ${role} with a blocked disk applies writes and serves reads`, async () => {
    await using cluster = new SlowCluster();
    const leader = await cluster.found();
    cluster.disk(id).holdSyncs = true;
    await leader.propose(utf8('a=1'));
    await cluster.node(id).readBarrier('linearizable');
    assert.equal(cluster.map(id).values.get('a'), '1');
    assert.equal(cluster.isStored, false);
    cluster.release(id);
  });

test('no node applies an entry that only a minority has stored', async () => {
  await using cluster = new SlowCluster();
  const leader = await cluster.found();
  for (const id of [1, 2]) cluster.disk(id).holdSyncs = true;
  const written = leader.propose(utf8('a=1'));
  await until('node 3 has stored it', () => {
    const { progress, lastIndex } = leader.status();
    return progress.some(({ id, matchIndex }) => id === 3 && matchIndex === lastIndex);
  });
  await quiet();
  for (const id of [1, 2, 3]) assert.equal(cluster.map(id).values.get('a'), undefined);
  cluster.release(2);
  await written;
  cluster.release(1);
});

test('a follower whose disk fills up while it is ahead frees its log with a snapshot, and catches up', async () => {
  await using cluster = new SlowCluster();
  await cluster.found();
  await cluster.fillWhileAhead();
  // The server calls `limitLog` periodically. The unwritten entries are larger than the disk.
  const deadlineMs = performance.now() + patienceMs;
  while (!cluster.isStored) {
    assert.ok(performance.now() < deadlineMs, 'the log still waits for space');
    cluster.node(2).limitLog(2 * segmentBytes);
    await sleep(20);
  }
});

test('a node with a full disk restarts from a snapshot that is ahead of its log', async () => {
  await using cluster = new SlowCluster();
  await cluster.found();
  const value = await cluster.fillWhileAhead();
  cluster.node(2).limitLog(2 * segmentBytes);
  await until('the snapshot is written', () => cluster.node(2).stats().snapshotsWritten > 0);
  assert.equal(cluster.isStored, false);
  cluster.disk(2).crash();
  await cluster.stop(2).catch(() => {});
  await cluster.startDurable(2);
  assert.equal(cluster.map(2).values.get('key'), value);
  await cluster.write('after=1');
  await cluster.untilStored();
});

test('at a start, the files behind a snapshot are freed even if the log has no room for another byte', async (t) => {
  const random = new SeededRandom(1);
  const disk = new SimulatedDisk({ random });
  const open = () => DiskStorage.open({ directory: '/log', fileSystem: disk.mount(), segmentBytes, random });
  const storage = await open();
  const append = (bytes: number): Promise<void> => {
    const entry = { index: storage.lastIndex() + 1, term: 1, type: EntryType.normal, data: new Uint8Array(bytes) };
    return storage.append([entry], undefined);
  };
  for (let i = 0; i < 40; i++) await append(4_000);
  await quiet();
  disk.capacityBytes = disk.usedBytes + segmentBytes / 2;
  while (!storage.isFull || storage.reservedBytes > 200) await append(1);
  for (let i = 0; i < 20; i++) {
    append(1).catch(() => {});
    await quiet();
  }
  const index = storage.lastIndex();
  await (await storage.writeSnapshot({ index, term: 1, confState: emptyConfState })).finish();
  disk.crash();
  await storage.close().catch(() => {});

  // The signal clears the timer when the test ends.
  const opened = await Promise.race([open(), sleep(patienceMs, undefined, { signal: t.signal })]);
  assert.ok(opened, 'the start still waits for space');
  assert.deepEqual([opened.firstIndex(), opened.lastIndex()], [index + 1, index]);
  await opened.close();
});
