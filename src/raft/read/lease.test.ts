import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, utf8 } from '#base';
import { HandClock, turn, until } from '#testing';
import { MessageType, makeMessage } from '../core/message.ts';
import { DiskStorage } from '../disk/disk-storage.ts';
import { type LogStorage, MemoryStorage } from '../log/storage.ts';
import { RaftNode } from '../node.ts';
import { codeOf, TextMap, type TextNode } from '../test/cluster.ts';
import { MemoryNetwork } from '../test/memory-network.ts';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { Lease, VotePromise } from './lease.ts';

test('a lease starts when the messages were sent that a quorum answered, on both clocks', () => {
  const clock = new HandClock();
  const lease = new Lease(clock, 100);
  assert.equal(lease.isValid(1), false);
  const sent = lease.now();
  clock.pass(60);
  lease.extend(1, sent);
  assert.equal(lease.isValid(1), true);
  assert.equal(lease.isValid(2), false);
  assert.equal(lease.needsRenewal(1), true);
  clock.pass(39);
  assert.equal(lease.isValid(1), true);
  clock.pass(1);
  assert.equal(lease.isValid(1), false);
});

test('a response to an earlier message does not shorten a lease, and one of a new term starts a new lease', () => {
  const clock = new HandClock();
  const lease = new Lease(clock, 100);
  const early = lease.now();
  clock.pass(50);
  lease.extend(1, lease.now());
  lease.extend(1, early);
  clock.pass(60);
  assert.equal(lease.isValid(1), true);
  lease.extend(2, early);
  assert.equal(lease.isValid(2), false);
});

test('a lease expires when only the wall clock advanced, because the machine was suspended', () => {
  const clock = new HandClock();
  const lease = new Lease(clock, 100);
  lease.extend(1, lease.now());
  clock.wallAheadMs += 5000;
  assert.equal(lease.isValid(1), false);
});

test('a renounced lease is not valid again in its term', () => {
  const clock = new HandClock();
  const lease = new Lease(clock, 100);
  lease.extend(1, lease.now());
  lease.renounce(1);
  lease.extend(1, lease.now());
  assert.equal(lease.isValid(1), false);
  lease.extend(2, lease.now());
  assert.equal(lease.isValid(2), true);
});

test('a node promises its vote to the leader for an election timeout, except for elections that the leader requests', () => {
  const clock = new HandClock();
  const promise = new VotePromise(clock, 100);
  const vote = makeMessage(MessageType.vote, 1, { from: 2, term: 9 });
  assert.equal(promise.forbids(vote), false);
  promise.renew();
  clock.pass(99);
  for (const type of [MessageType.vote, MessageType.preVote])
    assert.equal(promise.forbids(makeMessage(type, 1, { from: 2, term: 9 })), true);
  assert.equal(promise.forbids({ ...vote, context: 1 }), false, 'leadership is handed over');
  assert.equal(promise.forbids(makeMessage(MessageType.heartbeat, 1, { from: 2, term: 9 })), false);
  clock.pass(1);
  assert.equal(promise.forbids(vote), false);
});

const tickMs = 50;
const electionTimeoutMs = 500;

/** Three nodes, each with a clock that only the test advances. */
class Three implements AsyncDisposable {
  readonly network: MemoryNetwork = new MemoryNetwork();
  readonly nodes: Map<number, TextNode> = new Map();
  readonly maps: Map<number, TextMap> = new Map();
  readonly clocks: Map<number, HandClock> = new Map();

  async start(id: number, storage: LogStorage = new MemoryStorage()): Promise<TextNode> {
    const clock = new HandClock();
    const map = new TextMap();
    const node: TextNode = new RaftNode({
      id,
      storage,
      transport: this.network.transport(id),
      stateMachine: map,
      clock,
      random: new SeededRandom(id),
      ...(id === 1 ? { bootstrap: {} } : {}),
    });
    await node.start();
    this.nodes.set(id, node);
    this.maps.set(id, map);
    this.clocks.set(id, clock);
    return node;
  }

  /** Advances these nodes by `ms`, tick by tick, and delivers messages between the ticks. */
  async pass(ms: number, ids: readonly number[] = [...this.nodes.keys()]): Promise<void> {
    for (let at = 0; at < ms; at += tickMs) {
      for (const id of ids) this.clocks.get(id)!.pass(tickMs);
      await turn(8);
    }
  }

  /** Advances the clocks until the condition holds. */
  async passUntil(condition: () => boolean, ids?: readonly number[]): Promise<void> {
    while (!condition()) await this.pass(tickMs, ids);
  }

  async bootstrap(): Promise<TextNode> {
    const leader = await this.start(1);
    await until('it leads', () => leader.status().role === 'leader');
    for (const id of [2, 3]) {
      await this.start(id);
      await leader.changeMembership({ type: 'add-learner', id });
      await this.passUntil(() => leader.status().progress.some((peer) => peer.id === id && peer.state === 'replicate'));
      await leader.changeMembership({ type: 'promote', id });
    }
    await this.passUntil(() => [...this.nodes.values()].every((node) => node.status().confState.voters.length === 3));
    return leader;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.stop()));
  }
}

test('a leader whose process was paused while another was elected serves no lease reads afterwards (pitfall 11)', async () => {
  await using three = new Three();
  const old = await three.bootstrap();
  await old.propose(utf8('k=old'));
  await old.readBarrier('lease');
  assert.equal(old.isLeaseValid(), true);
  // The process of the old leader is paused: its clock advances, but it runs no code. The other nodes continue.
  three.network.isolate(1);
  await three.passUntil(() => [2, 3].some((id) => three.nodes.get(id)!.status().role === 'leader'), [2, 3]);
  const next = [2, 3].map((id) => three.nodes.get(id)!).find((node) => node.status().role === 'leader')!;
  await next.propose(utf8('k=new'));
  const clock = three.clocks.get(1)!;
  clock.stand(3000);
  // The first event after the pause is a read, before any tick of the old leader.
  assert.equal(old.status().role, 'leader');
  assert.equal(old.isLeaseValid(), false);
  const late = codeOf(old.readBarrier('lease'));
  clock.pause(0);
  await three.passUntil(() => old.status().role !== 'leader', [1]);
  three.network.heal();
  await three.passUntil(() => three.maps.get(1)!.values.get('k') === 'new');
  // The read either failed, or a quorum confirmed it and it returned the new value.
  assert.ok(['no-leader', 'resolved'].includes(await late));
});

test('a leadership transfer starts when no other node relies on the leader any more', async () => {
  await using three = new Three();
  const leader = await three.bootstrap();
  assert.equal(three.nodes.get(2)!.lendLease(), 0);
  await leader.readBarrier('lease');
  const lentMs = leader.lendLease();
  assert.ok(lentMs > 4 * tickMs && lentMs <= leader.leaseMs, `${lentMs}`);
  const moved = leader.transferLeadership(2);
  assert.equal(leader.lendLease(), 0);
  await three.pass(lentMs - 2 * tickMs);
  assert.equal(leader.status().role, 'leader');
  await leader.propose(utf8('a=1'));
  await three.passUntil(() => three.nodes.get(2)!.status().role === 'leader');
  await moved;
});

test('a leader that was paused for longer than its followers wait steps down at its first tick', async () => {
  await using three = new Three();
  const old = await three.bootstrap();
  three.network.isolate(1);
  three.clocks.get(1)!.pause(2.2 * electionTimeoutMs + 2 * tickMs);
  assert.notEqual(old.status().role, 'leader');
});

test('a leader that was paused for a shorter time stays leader', async () => {
  await using three = new Three();
  const leader = await three.bootstrap();
  three.clocks.get(1)!.pause(2 * electionTimeoutMs - 2 * tickMs);
  assert.equal(leader.status().role, 'leader');
  await leader.propose(utf8('a=1'));
});

test('a busy leader with open connections is not replaced for two election timeouts', async () => {
  await using three = new Three();
  const leader = await three.bootstrap();
  const { term } = leader.status();
  // The leader runs no code, but its connections stay open.
  await three.pass(2 * electionTimeoutMs - 2 * tickMs, [2, 3]);
  for (const id of [2, 3]) assert.equal(three.nodes.get(id)!.status().leader, 1);
  await three.pass(tickMs, [1, 2, 3]);
  await leader.propose(utf8('a=1'));
  assert.equal(leader.status().term, term);
  await three.passUntil(() => [2, 3].some((id) => three.nodes.get(id)!.status().role === 'leader'), [2, 3]);
});

test('a leader whose process has ended is replaced after one election timeout', async () => {
  await using three = new Three();
  await three.bootstrap();
  await three.nodes.get(1)!.stop();
  await turn(8);
  const isReplaced = (): boolean => [2, 3].some((id) => three.nodes.get(id)!.status().role === 'leader');
  await three.pass(2 * electionTimeoutMs - 2 * tickMs, [2, 3]);
  assert.ok(isReplaced());
});

test('a single voter stays leader after a pause', async () => {
  await using three = new Three();
  const leader = await three.start(1);
  await until('it leads', () => leader.status().role === 'leader');
  three.clocks.get(1)!.pause(60_000);
  assert.equal(leader.status().role, 'leader');
  await leader.propose(utf8('a=1'));
});

test('a restarted voter does not vote for an election timeout, because a leader may rely on its promise (thesis §6.4.1)', async () => {
  const disk = new SimulatedDisk();
  const open = (): Promise<DiskStorage> =>
    DiskStorage.open({ directory: '/n3', fileSystem: disk.mount(), nodeId: 3, segmentBytes: 65_536 });
  await using three = new Three();
  const leader = await three.start(1);
  await until('it leads', () => leader.status().role === 'leader');
  for (const id of [2, 3]) {
    await three.start(id, id === 3 ? await open() : new MemoryStorage());
    await leader.changeMembership({ type: 'add-learner', id });
    await three.passUntil(() => leader.status().progress.some((peer) => peer.id === id && peer.state === 'replicate'));
    await leader.changeMembership({ type: 'promote', id });
  }
  await three.passUntil(() => [...three.nodes.values()].every((node) => node.status().confState.voters.length === 3));
  // Node 2 has not heard the leader for a long time. Node 3 has, and its response gave the leader a lease.
  three.network.cut(1, 2);
  three.network.cut(2, 3);
  await three.pass(2 * electionTimeoutMs);
  await leader.readBarrier('lease');
  three.network.cut(1, 3);
  await three.nodes.get(3)!.stop();
  disk.crash();
  await three.start(3, await open());
  three.network.heal();
  three.network.cut(1, 2);
  three.network.cut(1, 3);
  // Node 2 campaigns repeatedly, before an election timeout has passed for node 3.
  await three.pass(6 * electionTimeoutMs, [2]);
  assert.notEqual(three.nodes.get(2)!.status().role, 'leader');
  assert.ok(three.nodes.get(3)!.stats().messagesRefused > 0, 'a vote was asked for and not given');
  assert.equal(leader.isLeaseValid(), true);
  await three.passUntil(() => [2, 3].some((id) => three.nodes.get(id)!.status().role === 'leader'), [2, 3]);
});

test('a delayed message of a later term does not release a follower from the promise to its leader (pitfall 40)', async () => {
  for (const type of [MessageType.preVoteResponse, MessageType.voteResponse, MessageType.appendResponse]) {
    await using three = new Three();
    const leader = await three.bootstrap();
    // Node 2 has not heard the leader for a long time. Node 3 has, and its response gave the leader a lease.
    three.network.isolate(2);
    await three.pass(2 * electionTimeoutMs);
    await leader.readBarrier('lease');
    three.network.heal();
    three.network.cut(1, 2);
    three.network.cut(1, 3);
    const { term } = leader.status();
    const late = makeMessage(type, 3, { from: 2, term: term + 1, reject: true });
    three.network.transport(2).send(3, [late]);
    await turn(8);
    assert.equal(three.nodes.get(3)!.status().term, term + 1);
    await three.pass(6 * electionTimeoutMs, [2]);
    assert.notEqual(three.nodes.get(2)!.status().role, 'leader');
    assert.equal(leader.isLeaseValid(), true);
    await three.passUntil(() => [2, 3].some((id) => three.nodes.get(id)!.status().role === 'leader'), [2, 3]);
  }
});
