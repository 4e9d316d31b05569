import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { HandClock, turn } from '#testing';
import type { NodeId } from './core/message.ts';
import { type LogStorage, MemoryStorage } from './log/storage.ts';
import type { RaftNodeOptions } from './options.ts';
import { TestCluster, type TextNode } from './test/cluster.ts';

/** A cluster on a manual clock, whose disks need the given time for each write. Its election timeout is 300 ms. */
class DelayedCluster extends TestCluster {
  readonly clock = new HandClock();
  readonly writeMs = new Map<NodeId, number>();
  isDurable = false;

  override start(id: NodeId, options: Partial<RaftNodeOptions<string | undefined>> = {}): Promise<TextNode> {
    const storage: LogStorage = Object.assign(new MemoryStorage(), { isDurable: this.isDurable });
    const append = storage.append.bind(storage);
    storage.append = (entries, hardState) => {
      void append(entries, hardState);
      const ms = this.writeMs.get(id);
      return ms ? new Promise((resolve) => this.clock.after(ms, resolve)) : undefined;
    };
    return super.start(id, { ...options, clock: this.clock }, storage);
  }

  async tick(): Promise<void> {
    this.clock.pass(10);
    await turn(5);
  }

  /** Advances the clock until the promise has settled. */
  async during<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    while (!isSettled) await this.tick();
    return promise;
  }
}

test('a leader with a hung disk hands over only to voters that can store their votes in time', async () => {
  for (const [followerMs, handsOver] of [
    [20, true],
    [1_000, false],
  ] as const) {
    const cluster = new DelayedCluster();
    const leader = await cluster.during(cluster.bootstrap(3));
    const { term } = leader.status();
    cluster.writeMs.set(1, 5_000).set(2, followerMs).set(3, followerMs);
    leader.propose(utf8('a=1')).catch(() => {});
    for (let i = 0; i < 150; i++) await cluster.tick();
    const hasTransferred = [2, 3].some((id) => cluster.node(id).status().term > term);
    await cluster.during(cluster[Symbol.asyncDispose]());
    assert.equal(hasTransferred, handsOver, `writes of ${followerMs} ms`);
  }
});

test('a durable leader acknowledges a write before its own disk has it, but only once a quorum has stored it', async () => {
  const cluster = new DelayedCluster();
  cluster.isDurable = true;
  const leader = await cluster.during(cluster.bootstrap(3));
  cluster.writeMs.set(1, 250).set(2, 50).set(3, 100);
  const startMs = cluster.clock.monotonicMs();
  await cluster.during(leader.propose(utf8('a=1')));
  const tookMs = cluster.clock.monotonicMs() - startMs;
  const { writingForMs } = leader.status();
  await cluster.during(cluster[Symbol.asyncDispose]());
  assert.ok(tookMs >= 100 && tookMs < 250 && writingForMs >= 100, `${tookMs} ms of virtual time`);
});

test('a leader whose hung disk keeps it from applying entries hands over even to slow voters', async () => {
  const cluster = new DelayedCluster();
  cluster.isDurable = true;
  const leader = await cluster.during(cluster.bootstrap(3));
  const { term } = leader.status();
  cluster.writeMs.set(1, 6_000).set(3, 400);
  // Together, these entries exceed what a node applies ahead of its disk.
  const large = Buffer.alloc(6_000_000, 'a=');
  for (let i = 0; i < 400 && leader.status().role === 'leader'; i++) {
    if (i % 10 === 0) leader.propose(i < 40 ? large : utf8('a=1')).catch(() => {});
    await cluster.tick();
  }
  const hasTransferred = [2, 3].some((id) => cluster.node(id).status().term > term);
  await cluster.during(cluster[Symbol.asyncDispose]());
  assert.ok(hasTransferred);
});
