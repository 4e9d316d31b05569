import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, utf8 } from '@dcache/base';
import { HandClock, turn } from '@dcache/testing';
import { TextMap, type TextNode } from '#test/cluster.js';
import { type Entry, type Message, MessageType, makeMessage } from '../core/message.js';
import { MemoryStorage } from '../log/storage.js';
import { MemoryNetwork } from '../net/memory-network.js';
import { RaftNode } from '../node.js';
import type { LeaseReader } from './read-lease.js';

/** Records what a node tells it. */
class Reader implements LeaseReader {
  readonly counted = new Set<number>();
  untilMs = 0;

  count({ index }: Entry): () => void {
    this.counted.add(index);
    return () => void this.counted.delete(index);
  }

  open({ monotonicMs }: { monotonicMs: number }): void {
    this.untilMs = monotonicMs;
  }

  close(): void {
    this.untilMs = 0;
  }
}

/** Nodes with one clock, which only the test advances. Node 1 leads. */
class Cluster implements AsyncDisposable {
  readonly network = new MemoryNetwork();
  readonly clock = new HandClock();
  readonly nodes: TextNode[] = [];
  readonly readers: Reader[] = [];
  sent: Message[] = [];
  /** Returns the message that is sent instead, if any. */
  change: (message: Message) => Message | undefined = (message) => message;

  async found(voters: number, learners = 0): Promise<TextNode> {
    for (let id = 1; id <= voters + learners; id++) {
      const transport = this.network.transport(id);
      const { send } = transport;
      transport.send = (to, messages) => {
        const changed = messages.flatMap((message) => this.change(message) ?? []);
        this.sent.push(...changed);
        return send.call(transport, to, changed);
      };
      this.readers[id] = new Reader();
      this.nodes[id] = new RaftNode({
        ...{ id, transport, storage: new MemoryStorage(), stateMachine: new TextMap(), clock: this.clock },
        ...{ random: new SeededRandom(id), leaseReader: this.readers[id]!, ...(id === 1 && { bootstrap: {} }) },
      });
      await this.nodes[id]!.start();
      await this.pass(100);
      if (id > 1) await this.finish(this.nodes[1]!.changeMembership({ type: 'add-learner', id }));
      await this.pass(200);
      if (id > 1 && id <= voters) await this.finish(this.nodes[1]!.changeMembership({ type: 'promote', id }));
    }
    await this.pass(200);
    return this.nodes[1]!;
  }

  async pass(ms: number): Promise<void> {
    await turn(10);
    for (let at = 0; at < ms; at += 5) {
      this.clock.pass(5);
      await turn(10);
    }
  }

  /** Returns how long it has taken, in milliseconds. `each` is called every 5 ms. */
  async finish(work: Promise<unknown>, each = (): void => {}): Promise<number> {
    const startMs = this.clock.monotonicMs();
    let isDone = false;
    const done = work.finally(() => (isDone = true));
    for (await this.pass(0); !isDone; await this.pass(5)) each();
    await done;
    return this.clock.monotonicMs() - startMs;
  }

  /** Returns whether the node has a lease afterwards. */
  async renew(id: number): Promise<boolean> {
    this.nodes[id]!.renewLease();
    await this.pass(0);
    return this.holds(id);
  }

  holds(id: number): boolean {
    return this.readers[id]!.untilMs > this.clock.monotonicMs();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.flat().map((node) => node.stop()));
  }
}

test('a linearizable read at a follower takes two messages with three voters, and a round of heartbeats with five', async () => {
  for (const [voters, messages] of [
    [3, 2],
    [5, 10],
  ] as const) {
    await using cluster = new Cluster();
    await cluster.found(voters);
    cluster.sent = [];
    assert.equal(await cluster.finish(cluster.nodes[2]!.readBarrier('linearizable')), 0);
    assert.equal(cluster.sent.length, messages);
  }
});

test('a request from a learner, from another term or from an earlier version does not confirm the leader', async () => {
  for (const [id, change] of [
    [4, (term: number) => term],
    [2, (term: number) => term + 1],
    [2, () => 0],
  ] as const) {
    await using cluster = new Cluster();
    await cluster.found(3, 1);
    cluster.change = (message) => {
      if (message.type === MessageType.readIndex) return { ...message, logTerm: change(message.logTerm) };
      return message.type === MessageType.heartbeat ? undefined : message;
    };
    cluster.sent = [];
    cluster.nodes[id]!.readBarrier('linearizable').catch(() => {});
    await cluster.pass(0);
    assert.ok(!cluster.sent.some(({ type }) => type === MessageType.readIndexResponse));
  }
});

test('every voter gets a lease, a learner none, and an idle cluster asks for none', async () => {
  await using cluster = new Cluster();
  await cluster.found(5, 1);
  for (const id of [1, 2, 3, 4, 5, 6]) assert.equal(await cluster.renew(id), id !== 6);
  cluster.sent = [];
  await cluster.pass(500);
  assert.ok(![1, 2, 3, 4, 5].some((id) => cluster.holds(id)));
  assert.ok(cluster.sent.every(({ type }) => type === MessageType.heartbeat || type === MessageType.heartbeatResponse));
});

test('a leader of an earlier version grants no lease', async () => {
  await using cluster = new Cluster();
  await cluster.found(3);
  cluster.change = (message) =>
    message.type === MessageType.readIndex ? { ...message, index: 0, logTerm: 0 } : message;
  assert.equal(await cluster.renew(2), false);
});

test('a holder counts an entry from before its acknowledgement until it is applied', async () => {
  await using cluster = new Cluster();
  const leader = await cluster.found(3);
  await cluster.renew(2);
  const counts: number[] = [];
  cluster.change = (message) => {
    if (message.type === MessageType.appendResponse && message.from === 2)
      counts.push(cluster.readers[2]!.counted.size);
    return message;
  };
  assert.equal(await cluster.finish(leader.propose(utf8('a=1'))), 0);
  assert.deepEqual(counts, [1]);
  await cluster.pass(10);
  assert.deepEqual([cluster.readers[2]!.counted.size, cluster.holds(2)], [0, true]);
});

test('a holder that stops storing entries delays writes once, past the end of its lease and for less than 200 ms', async () => {
  for (const failsAfterMs of [0, 30, 50, 65]) {
    await using cluster = new Cluster();
    const leader = await cluster.found(3);
    await cluster.renew(2);
    await cluster.pass(failsAfterMs);
    cluster.change = (message) => (message.type === MessageType.append && message.to === 2 ? undefined : message);
    const renew = (): void => cluster.nodes[2]!.renewLease();
    assert.ok((await cluster.finish(leader.propose(utf8('a=1')), renew)) < 200);
    assert.equal(cluster.holds(2), false);
    await cluster.pass(15);
    assert.equal(await cluster.renew(2), false);
    assert.equal(await cluster.finish(leader.propose(utf8('a=2')), renew), 0);
    cluster.change = (message) => message;
    await cluster.pass(300);
    assert.equal(await cluster.renew(2), true);
  }
});

test('a holder that lags again gets its next lease only after a backoff', async () => {
  await using cluster = new Cluster();
  const leader = await cluster.found(3);
  await cluster.renew(2);
  for (const isFirst of [true, false]) {
    cluster.change = (message) => (message.type === MessageType.append && message.to === 2 ? undefined : message);
    await cluster.finish(leader.propose(utf8('a=1')), () => cluster.nodes[2]!.renewLease());
    cluster.change = (message) => message;
    await cluster.pass(250);
    assert.equal(await cluster.renew(2), isFirst);
  }
  await cluster.pass(250);
  assert.equal(await cluster.renew(2), true);
});

test('a transfer of the leadership waits for the leases, and ends them', async () => {
  await using cluster = new Cluster();
  const leader = await cluster.found(3);
  await cluster.renew(1);
  await cluster.renew(2);
  cluster.change = (message) => {
    if (message.type === MessageType.timeoutNow) assert.deepEqual([cluster.holds(1), cluster.holds(2)], [false, false]);
    return message;
  };
  assert.ok((await cluster.finish(leader.transferLeadership(3), () => cluster.nodes[2]!.renewLease())) >= 140);
});

test('a later term and a change of the members end a lease', async () => {
  await using cluster = new Cluster();
  const leader = await cluster.found(3);
  await cluster.renew(2);
  assert.equal(await cluster.finish(leader.changeMembership({ type: 'remove', id: 3 })), 0);
  assert.equal(cluster.holds(2), false);
  await cluster.pass(15);
  assert.equal(await cluster.renew(2), true);
  const term = leader.status().term + 1;
  cluster.network.transport(1).send(2, [makeMessage(MessageType.heartbeat, 2, { from: 1, term })]);
  await cluster.pass(0);
  assert.equal(cluster.holds(2), false);
});

test('the only member has a lease without an end and counts nothing, until it adds another', async () => {
  await using cluster = new Cluster();
  const leader = await cluster.found(1);
  await cluster.renew(1);
  cluster.readers[1]!.count = () => assert.fail();
  await cluster.pass(1_000);
  await leader.propose(utf8('a=1'));
  assert.equal(cluster.readers[1]!.untilMs, Number.POSITIVE_INFINITY);
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  assert.equal(cluster.holds(1), false);
});
