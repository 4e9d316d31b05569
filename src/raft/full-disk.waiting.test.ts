import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { SeededRandom, utf8 } from '#base';
import { turn, until } from '#testing';
import { MessageType } from './core/message.ts';
import { DiskStorage } from './disk/disk-storage.ts';
import { RaftError } from './errors.ts';
import type { RaftStatus } from './status.ts';
import { codeOf, retry, TestCluster, type TextNode } from './test/cluster.ts';
import { SimulatedDisk } from './test/simulated-disk.ts';

// Tests complete nodes, each with its own disk. `full-disk-policy.test.ts` tests the decisions of the leader in detail.

const segmentBytes = 65_536;
const tickMs = 10;
/** More than in other tests, because a slow machine must not cause elections: the tests count vote requests. */
const electionTicks = 60;
const value = 'x'.repeat(2000);

/** A cluster of durable nodes that is led by node 1. */
class DurableCluster extends TestCluster {
  readonly disks: Map<number, SimulatedDisk> = new Map();
  /** Number of vote requests, and of heartbeats of the current leader, which serve as a clock. */
  readonly seen = { votes: 0, heartbeats: 0 };

  constructor() {
    super({ tickMs, electionTicks });
  }

  async foundDurable(size: number): Promise<void> {
    const leader = await this.startDurable(1, true);
    await until('the first node leads', () => leader.status().role === 'leader');
    for (let id = 2; id <= size; id++) {
      await this.startDurable(id, false);
      await leader.changeMembership({ type: 'add-learner', id });
      await retry(() => leader.changeMembership({ type: 'promote', id }));
    }
    await until('all know all voters', () =>
      [...this.nodes.values()].every((node) => node.status().confState.voters.length === size),
    );
    this.network.filter = (_from, _to, what) => {
      if (!('from' in what)) return true;
      if (what.type === MessageType.vote || what.type === MessageType.preVote) this.seen.votes++;
      if (what.type === MessageType.heartbeat) this.seen.heartbeats++;
      return true;
    };
  }

  async startDurable(id: number, isFounder: boolean): Promise<TextNode> {
    const random = new SeededRandom(id);
    const disk = this.disks.get(id) ?? new SimulatedDisk({ random });
    this.disks.set(id, disk);
    const files = disk.mount();
    const storage = await DiskStorage.open({ directory: '/log', fileSystem: files, nodeId: id, segmentBytes, random });
    return this.start(id, isFounder ? { bootstrap: {} } : {}, storage);
  }

  /** Sets the capacity of these disks to what they use now. */
  fill(...ids: readonly number[]): void {
    for (const id of ids) this.disks.get(id)!.capacityBytes = this.disks.get(id)!.usedBytes;
  }

  empty(...ids: readonly number[]): void {
    for (const id of ids) this.disks.get(id)!.capacityBytes = Number.POSITIVE_INFINITY;
  }

  /** Writes like a client: finds the leader, and follows redirections. Returns the other error codes on the way. */
  async writeAsClient(text: string): Promise<string[]> {
    const codes: string[] = [];
    for (;;) {
      const code = await codeOf((await this.leader()).propose(utf8(text)));
      if (code === 'resolved') return codes;
      if (!['not-leader', 'no-leader', 'handing-over', 'lost'].includes(code)) codes.push(code);
      if (code === 'disk-full') return codes;
      await turn(1);
    }
  }

  /** Writes until the condition holds. Nodes with a full disk report it when their segment is used up. */
  async writeUntil(condition: () => boolean, text = value): Promise<string[]> {
    const codes: string[] = [];
    for (let i = 0; !condition(); i++) {
      assert.ok(i < 500, 'no disk is full after 500 writes');
      codes.push(...(await this.writeAsClient(`key${i}=${text}`)));
      await turn(1);
    }
    return codes;
  }

  /** The leader, once it knows the expected state of the other disks. */
  async settledLeader(isWanted: (status: RaftStatus) => boolean): Promise<TextNode> {
    return until('a leader has heard of the disks of others', () =>
      [...this.nodes.values()].find((node) => {
        const status = node.status();
        return status.role === 'leader' && isWanted(status);
      }),
    );
  }

  /** Fills these disks, and writes until the leader knows it. The leader's own disk must have space. */
  async fillAndHear(...ids: readonly number[]): Promise<TextNode> {
    this.fill(...ids);
    const hasHeard = ({ progress }: RaftStatus): boolean =>
      ids.every((id) => progress.some((one) => one.id === id && one.hasRoom === false));
    await this.writeUntil(() => [...this.nodes.values()].some((node) => hasHeard(node.status())));
    return this.settledLeader((status) => hasHeard(status) && !ids.includes(status.id));
  }

  isFull(id: number): boolean {
    return this.node(id).stats().isDiskFull;
  }

  /** Waits for several election timeouts. Returns the number of vote requests in that time. */
  async votesInQuiet(): Promise<number> {
    const { votes, heartbeats } = this.seen;
    // Heartbeats become rarer in an idle cluster, so the clock decides. Some are needed, too: a paused process proves nothing.
    const endMs = performance.now() + 6 * electionTicks * tickMs;
    await until(
      'six election timeouts pass',
      () => performance.now() > endMs && this.seen.heartbeats > heartbeats + 12,
    );
    return this.seen.votes - votes;
  }
}

test('a leader with a full disk is replaced by a node with space, and no write is refused', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  cluster.fill(1);
  const codes = await cluster.writeUntil(() => cluster.node(1).status().role !== 'leader');
  assert.equal(cluster.isFull(1), true);
  // More data than the rest of the full node's segment can hold. The other two nodes commit it.
  for (let i = 0; i < 60; i++) codes.push(...(await cluster.writeAsClient(`later${i}=${value}`)));
  assert.equal(codes.includes('disk-full'), false);
  const leader = await cluster.leader([2, 3]);
  const { term } = leader.status();
  assert.equal(await cluster.votesInQuiet(), 0);
  assert.equal(leader.status().term, term);
  cluster.empty(1);
  await until('the one that was full has caught up', () => cluster.map(1).values.get('later59') === value);
  await until('it has room again', () => !cluster.isFull(1));
});

test('if all disks are full, one leader remains, refuses writes and serves reads, and there are no elections', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  cluster.fill(1, 2, 3);
  const full = (): boolean => [1, 2, 3].every((id) => cluster.isFull(id));
  // The logs differ in size, and two full disks end the writes. So one write must use up all three segments.
  await cluster.writeUntil(full, 'x'.repeat(40_000));
  // The first full node may transfer to another that has not yet reported a full disk. After that, the leader stays.
  await cluster.votesInQuiet();
  const leader = await cluster.settledLeader(({ progress }) => progress.every(({ hasRoom }) => hasRoom === false));
  const { term } = leader.status();
  assert.equal(await codeOf(leader.propose(utf8('a=1'))), 'disk-full');
  await leader.readBarrier('linearizable');
  assert.equal(await cluster.votesInQuiet(), 0);
  assert.deepEqual([leader.status().role, leader.status().term], ['leader', term]);
  assert.equal(await codeOf(leader.propose(utf8('a=1'))), 'disk-full');
  cluster.empty(2);
  // A single node with space cannot commit anything.
  await until(
    'the leader knows that node 2 has room',
    () => leader.status().progress.some(({ id, hasRoom }) => id === 2 && hasRoom === true) || leader.id === 2,
  );
  assert.equal(await codeOf(leader.propose(utf8('a=1'))), 'disk-full');
  cluster.empty(1, 3);
  // Each node finds the space at its own next attempt. If the leader is the last, it has transferred its leadership by then.
  await retry(async () => (await cluster.leader()).propose(utf8('a=2')));
  await until('all have the write', () => [1, 2, 3].every((id) => cluster.map(id).values.get('a') === '2'));
});

test('the leader also stays if all disks become full during a write that then waits for space', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  cluster.fill(1, 2, 3);
  // All proposals are in one turn, so they are one write, which is larger than any segment.
  const leader = await cluster.leader();
  const written = Array.from({ length: 60 }, (_, i) => codeOf(leader.propose(utf8(`key${i}=${value}`))));
  const rooms = (): unknown => leader.status().progress.map(({ hasRoom }) => hasRoom);
  await until('the leader knows of no room', () => isDeepStrictEqual(rooms(), [false, false, false]));
  const { term } = leader.status();
  assert.equal(await cluster.votesInQuiet(), 0);
  assert.deepEqual([leader.status().role, leader.status().term], ['leader', term]);
  assert.equal(await codeOf(leader.propose(utf8('a=1'))), 'disk-full');
  cluster.empty(1, 2, 3);
  assert.deepEqual([...new Set(await Promise.all(written))], ['resolved']);
});

test('a leader with a blocked disk stays if all other disks are full', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  const leader = await cluster.leader();
  const others = [1, 2, 3].filter((id) => id !== leader.id);
  const disk = cluster.disks.get(leader.id)!;
  cluster.fill(...others);
  disk.holdSyncs = true;
  const written = Array.from({ length: 60 }, (_, i) => codeOf(leader.propose(utf8(`key${i}=${value}`))));
  await cluster.settledLeader(({ progress }) =>
    others.every((id) => progress.some((one) => one.id === id && one.hasRoom === false)),
  );
  const { term } = leader.status();
  // Longer than a leader waits for its disk.
  assert.equal(await cluster.votesInQuiet(), 0);
  assert.deepEqual([leader.status().role, leader.status().term], ['leader', term]);
  // After a node has started a transfer, it has no lease in that term.
  await retry(async () => {
    await leader.readBarrier('lease');
    assert.ok(leader.isLeaseValid());
  });
  cluster.empty(...others);
  disk.holdSyncs = false;
  disk.releaseSyncs();
  await Promise.all(written);
});

test('a leader with a full disk that no other node replaces refuses writes with disk-full between two attempts', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  const { filter } = cluster.network;
  cluster.network.filter = (from, to, what) =>
    filter!(from, to, what) && !('from' in what && what.type === MessageType.timeoutNow);
  cluster.fill(1);
  const leader = cluster.node(1);
  // More than a segment, so that the leader's own write waits. That is another reason for a transfer.
  const written = Array.from({ length: 60 }, (_, i) => codeOf(leader.propose(utf8(`key${i}=${value}`))));
  await until('its disk is full', () => leader.status().isDiskFull);
  const ask = (): Promise<string> => codeOf(leader.propose(utf8('a=1')));
  await retry(async () => assert.equal(await ask(), 'disk-full'));
  // A quarter of the pause.
  const { heartbeats } = cluster.seen;
  await until('some heartbeats go out', () => cluster.seen.heartbeats - heartbeats >= 20);
  assert.equal(await ask(), 'disk-full');
  cluster.network.filter = filter;
  await cluster.settledLeader(({ id }) => id !== 1);
  cluster.empty(1);
  await Promise.all(written);
});

test('a leader with free space refuses writes if the disks of two others are full, and names them', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  const leader = await cluster.fillAndHear(2, 3);
  // The leader uses the reported state at its next tick.
  const refusal = await retry(async () => {
    const error = await leader.propose(utf8('a=1')).catch((cause: RaftError) => cause);
    assert.ok(error instanceof RaftError && error.code === 'disk-full', String(error));
    return error;
  });
  assert.deepEqual(refusal.full, [2, 3]);
  // No proposal may be waiting for space.
  await until('nothing waits', () => leader.stats().pendingProposals === 0);
  assert.equal(await cluster.votesInQuiet(), 0);
  await leader.readBarrier('linearizable');
  cluster.empty(3);
  await retry(() => leader.propose(utf8('a=2')));
});

test('leadership is not transferred to a node with a full disk, neither on request nor if another has space', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  const leader = await cluster.fillAndHear(2);
  assert.equal(await codeOf(leader.transferLeadership(2)), 'disk-full');
  assert.equal(leader.status().role, 'leader');
  await leader.transferLeadership();
  const next = await cluster.settledLeader(({ id }) => id !== leader.id);
  assert.notEqual(next.id, 2);
});

test('if all other disks are full, only a node that stops transfers its leadership, so that reads continue', async () => {
  await using cluster = new DurableCluster();
  await cluster.foundDurable(3);
  const leader = await cluster.fillAndHear(2, 3);
  const refusal = await leader.transferLeadership().catch((error: RaftError) => error);
  assert.ok(refusal instanceof RaftError && refusal.code === 'disk-full', String(refusal));
  assert.deepEqual(refusal.full, [2, 3]);
  assert.equal(leader.status().role, 'leader');
  await leader.transferLeadership(undefined, 'shutdown');
  const next = await cluster.settledLeader(({ id }) => id !== leader.id);
  await cluster.stop(leader.id);
  await retry(() => next.readBarrier('linearizable'));
});
