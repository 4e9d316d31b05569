import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { HandClock, turn } from '#testing';
import { type Entry, type Message, MessageType, makeMessage } from '../core/message.ts';
import { TestCluster, type TextNode } from '../test/cluster.ts';
import type { Transport } from '../wire/transport.ts';
import type { LeaseReader } from './read-lease.ts';

/** Records a node's lease, and the unapplied entries that the node reports. */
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

/** A `TestCluster` with lease readers, message interception, and a clock that only the test advances. */
class LeaseCluster extends TestCluster {
  readonly clock = new HandClock();
  readonly readers: Reader[] = [];
  sent: Message[] = [];
  /** Returns the message to send instead, or undefined to drop it. */
  intercept: (message: Message) => Message | undefined = (message) => message;

  constructor() {
    // The lease durations in these tests follow from the default timing.
    super({ tickMs: 50, electionTicks: 10, heartbeatTicks: 2 });
  }

  /** Starts the members, and returns node 1, which is the leader. */
  override async bootstrap(voters: number, learners = 0): Promise<TextNode> {
    for (let id = 1; id <= voters + learners; id++) {
      const leaseReader = new Reader();
      this.readers[id] = leaseReader;
      const options = { clock: this.clock, transport: this.#interceptedTransport(id), leaseReader };
      await this.start(id, id === 1 ? { ...options, bootstrap: {} } : options);
      await this.pass(100);
      if (id > 1) await this.finish(this.node(1).changeMembership({ type: 'add-learner', id }));
      await this.pass(200);
      if (id > 1 && id <= voters) await this.finish(this.node(1).changeMembership({ type: 'promote', id }));
    }
    await this.pass(200);
    return this.node(1);
  }

  #interceptedTransport(id: number): Transport {
    const transport = this.network.transport(id);
    const { send } = transport;
    transport.send = (to, messages) => {
      const forwarded = messages.flatMap((message) => this.intercept(message) ?? []);
      this.sent.push(...forwarded);
      return send.call(transport, to, forwarded);
    };
    return transport;
  }

  async pass(ms: number): Promise<void> {
    await turn(10);
    for (let at = 0; at < ms; at += 5) {
      this.clock.pass(5);
      await turn(10);
    }
  }

  /** Advances the clock until `work` settles, and returns the elapsed time. Calls `each` every 5 ms. */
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
    this.node(id).renewLease();
    await this.pass(0);
    return this.hasLease(id);
  }

  hasLease(id: number): boolean {
    return this.readers[id]!.untilMs > this.clock.monotonicMs();
  }
}

test('a linearizable read at a follower takes two messages with three voters, and a round of heartbeats with five', async () => {
  for (const [voters, messages] of [
    [3, 2],
    [5, 10],
  ] as const) {
    await using cluster = new LeaseCluster();
    await cluster.bootstrap(voters);
    cluster.sent = [];
    assert.equal(await cluster.finish(cluster.node(2).readBarrier('linearizable')), 0);
    assert.equal(cluster.sent.length, messages);
  }
});

test('a request from a learner, from another term or from an earlier version does not confirm the leader', async () => {
  for (const [id, change] of [
    [4, (term: number) => term],
    [2, (term: number) => term + 1],
    [2, () => 0],
  ] as const) {
    await using cluster = new LeaseCluster();
    await cluster.bootstrap(3, 1);
    cluster.intercept = (message) => {
      if (message.type === MessageType.readIndex) return { ...message, logTerm: change(message.logTerm) };
      return message.type === MessageType.heartbeat ? undefined : message;
    };
    cluster.sent = [];
    cluster
      .node(id)
      .readBarrier('linearizable')
      .catch(() => {});
    await cluster.pass(0);
    assert.ok(!cluster.sent.some(({ type }) => type === MessageType.readIndexResponse));
  }
});

test('every voter gets a lease, a learner none, and an idle cluster asks for none', async () => {
  await using cluster = new LeaseCluster();
  await cluster.bootstrap(5, 1);
  for (const id of [1, 2, 3, 4, 5, 6]) assert.equal(await cluster.renew(id), id !== 6);
  cluster.sent = [];
  await cluster.pass(500);
  assert.ok(![1, 2, 3, 4, 5].some((id) => cluster.hasLease(id)));
  assert.ok(cluster.sent.every(({ type }) => type === MessageType.heartbeat || type === MessageType.heartbeatResponse));
});

test('a leader of an earlier version grants no lease', async () => {
  await using cluster = new LeaseCluster();
  await cluster.bootstrap(3);
  cluster.intercept = (message) =>
    message.type === MessageType.readIndex ? { ...message, index: 0, logTerm: 0 } : message;
  assert.equal(await cluster.renew(2), false);
});

test('a holder counts an entry from before its acknowledgement until it is applied', async () => {
  await using cluster = new LeaseCluster();
  const leader = await cluster.bootstrap(3);
  await cluster.renew(2);
  const counts: number[] = [];
  cluster.intercept = (message) => {
    if (message.type === MessageType.appendResponse && message.from === 2)
      counts.push(cluster.readers[2]!.counted.size);
    return message;
  };
  assert.equal(await cluster.finish(leader.propose(utf8('a=1'))), 0);
  assert.deepEqual(counts, [1]);
  await cluster.pass(10);
  assert.deepEqual([cluster.readers[2]!.counted.size, cluster.hasLease(2)], [0, true]);
});

test('a lease stays closed until the entries from before its request are applied, because they are not counted', async () => {
  await using cluster = new LeaseCluster();
  const leader = await cluster.bootstrap(3);
  cluster.intercept = (message) => (message.type === MessageType.append ? undefined : message);
  const write = leader.propose(utf8('a=1'));
  await cluster.pass(0);
  assert.deepEqual([await cluster.renew(1), cluster.readers[1]!.counted.size], [false, 0]);
  cluster.intercept = (message) => message;
  await cluster.finish(write);
  assert.equal(await cluster.renew(1), true);
});

test('a holder that stops storing entries delays writes once, past the end of its lease and for less than 200 ms', async () => {
  for (const failsAfterMs of [0, 30, 50, 65]) {
    await using cluster = new LeaseCluster();
    const leader = await cluster.bootstrap(3);
    await cluster.renew(2);
    await cluster.pass(failsAfterMs);
    cluster.intercept = (message) => (message.type === MessageType.append && message.to === 2 ? undefined : message);
    const renew = (): void => cluster.node(2).renewLease();
    assert.ok((await cluster.finish(leader.propose(utf8('a=1')), renew)) < 200);
    assert.equal(cluster.hasLease(2), false);
    await cluster.pass(15);
    assert.equal(await cluster.renew(2), false);
    assert.equal(await cluster.finish(leader.propose(utf8('a=2')), renew), 0);
    cluster.intercept = (message) => message;
    await cluster.pass(300);
    assert.equal(await cluster.renew(2), true);
  }
});

test('a holder that lags again gets its next lease only after a backoff', async () => {
  await using cluster = new LeaseCluster();
  const leader = await cluster.bootstrap(3);
  await cluster.renew(2);
  for (const isFirst of [true, false]) {
    cluster.intercept = (message) => (message.type === MessageType.append && message.to === 2 ? undefined : message);
    await cluster.finish(leader.propose(utf8('a=1')), () => cluster.node(2).renewLease());
    cluster.intercept = (message) => message;
    await cluster.pass(250);
    assert.equal(await cluster.renew(2), isFirst);
  }
  await cluster.pass(250);
  assert.equal(await cluster.renew(2), true);
});

test('a transfer of the leadership waits for the leases, and ends them', async () => {
  await using cluster = new LeaseCluster();
  const leader = await cluster.bootstrap(3);
  await cluster.renew(1);
  await cluster.renew(2);
  cluster.intercept = (message) => {
    if (message.type === MessageType.timeoutNow)
      assert.deepEqual([cluster.hasLease(1), cluster.hasLease(2)], [false, false]);
    return message;
  };
  assert.ok((await cluster.finish(leader.transferLeadership(3), () => cluster.node(2).renewLease())) >= 140);
});

test('a later term and a change of the members end a lease', async () => {
  await using cluster = new LeaseCluster();
  const leader = await cluster.bootstrap(3);
  await cluster.renew(2);
  assert.equal(await cluster.finish(leader.changeMembership({ type: 'remove', id: 3 })), 0);
  assert.equal(cluster.hasLease(2), false);
  await cluster.pass(15);
  assert.equal(await cluster.renew(2), true);
  const term = leader.status().term + 1;
  cluster.network.transport(1).send(2, [makeMessage(MessageType.heartbeat, 2, { from: 1, term })]);
  await cluster.pass(0);
  assert.equal(cluster.hasLease(2), false);
});

test('the only member has a lease without an end and counts nothing, until it adds another', async () => {
  await using cluster = new LeaseCluster();
  const leader = await cluster.bootstrap(1);
  await cluster.renew(1);
  cluster.readers[1]!.count = () => assert.fail();
  await cluster.pass(1_000);
  await leader.propose(utf8('a=1'));
  assert.equal(cluster.readers[1]!.untilMs, Number.POSITIVE_INFINITY);
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  assert.equal(cluster.hasLease(1), false);
});
