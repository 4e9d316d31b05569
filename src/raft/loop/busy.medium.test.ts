import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock, utf8 } from '#base';
import { until } from '#testing';
import { MessageType } from '../core/message.ts';
import { TestCluster, TextMap } from '../test/cluster.ts';
import { largeEntryBytes } from './busy.ts';

/** Four election timeouts, in heartbeats. */
const longSilence = 40;
const heartbeatMs = 30;

type Time = { heldMs?: number; aheadMs: number };

/** A cluster in which some nodes can fall silent while their connections stay open. */
class QuietCluster extends TestCluster {
  readonly #time: Time;

  constructor() {
    const time: Time = { aheadMs: 0 };
    super({ clock: { ...systemClock, monotonicMs: () => time.aheadMs + (time.heldMs ?? systemClock.monotonicMs()) } });
    this.#time = time;
  }

  get isLedByFounder(): boolean {
    return this.node(1).status().role === 'leader';
  }

  /** Meanwhile, time passes only with the heartbeats of the leader, so that the speed of the machine does not matter. */
  async silence(silent: readonly number[], heartbeats: number): Promise<void> {
    const startMs = systemClock.monotonicMs();
    let sent = 0;
    this.network.filter = (from, to, what) => {
      const isHeartbeat = 'entries' in what && what.type === MessageType.heartbeat;
      if (isHeartbeat && to === 2 && sent < heartbeats) this.#time.heldMs = startMs + heartbeatMs * ++sent;
      return !silent.includes(from) || (isHeartbeat && what.reject);
    };
    await until(
      'the leader has sent its heartbeats, or has stepped down',
      () => sent >= heartbeats || !this.isLedByFounder,
    );
  }

  pass(ms: number): void {
    this.#time.aheadMs += ms;
  }
}

test('a leader that has announced its work is not replaced while it is silent, but later it is', async () => {
  await using cluster = new QuietCluster();
  const leader = await cluster.bootstrap(3);
  const { term } = leader.status();
  const release = leader.holdBusy();
  await cluster.silence([1], longSilence);
  assert.ok(cluster.isLedByFounder);
  assert.equal(cluster.node(2).status().term, term);
  // The followers do not get the end of the work.
  release();
  cluster.pass(10_000);
  await until('the others elect a leader', () => cluster.node(2).status().term > term);
});

test('a leader that has announced its work is replaced when its connections close', async () => {
  await using cluster = new QuietCluster();
  (await cluster.bootstrap(3)).announceBusy();
  await cluster.silence([1], 2);
  cluster.network.isolate(1);
  // Less than the announcement lasts.
  cluster.pass(1_000);
  await cluster.leader([2, 3]);
});

test('a leader does not step down while its followers may be applying a large entry', async (t) => {
  await using cluster = new QuietCluster();
  const leader = await cluster.bootstrap(3);
  const { apply } = TextMap.prototype;
  // The leader applies the entry first, and expects its followers to take up to three times as long.
  t.mock.method(TextMap.prototype, 'apply').mock.mockImplementationOnce(function (this: TextMap, entry) {
    cluster.pass(900);
    return apply.call(this, entry);
  });
  await leader.propose(utf8(`key=${'x'.repeat(largeEntryBytes)}`));
  await cluster.silence([2, 3], longSilence);
  assert.ok(cluster.isLedByFounder);
});
