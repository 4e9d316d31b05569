import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, SeededRandom, utf8 } from '#base';
import { type Command, CommandType, encodeLogEntry } from '#protocol';
import { evictionLevel, missesLevel, recencyEvictionLevel } from '#protocol/commands';
import { CacheStateMachine } from '#state';
import { Store } from '#store';
import { HandClock, turn } from '#testing';
import { TouchFeed, touchBatchBytes, touchBatchKeys, touchIntervalMs } from './touch-feed.ts';

const entryBytes = 200;

/** Replicas that apply the same entries. Each read goes to one of them. */
class Replicas {
  readonly clock: HandClock = new HandClock();
  readonly machines: CacheStateMachine[];
  readonly feeds: TouchFeed[];
  touched = 0;

  constructor(count: number, entries: number, eviction: 'sieve' | 's3fifo' | 'fifo', isFed: boolean) {
    this.machines = Array.from({ length: count }, () => new CacheStateMachine({ maxBytes: entries * 300, eviction }));
    this.feeds = !isFed
      ? []
      : this.machines.map(
          (machine, at) =>
            new TouchFeed(
              machine,
              async (command) => this.apply(command),
              this.clock,
              () => at === 0,
            ),
        );
  }

  apply(command: Command): void {
    if (command.type === CommandType.touch) this.touched += command.keys.length;
    const data = encodeLogEntry({ stampMs: this.clock.wallMs(), commands: [command] });
    for (const machine of this.machines) machine.apply({ data });
  }

  set(key: string): void {
    const value = new Uint8Array(entryBytes);
    this.apply({ type: CommandType.set, key: utf8(key), value, ttlMs: 0, flags: 0 });
  }
}

/** Reads keys with a skewed distribution, and writes after each miss, like an application. Returns the hit ratio. */
async function hitRatio(replicas: Replicas): Promise<number> {
  const random = new SeededRandom(7);
  let hits = 0;
  const reads = 8_000;
  for (let i = 0; i < reads; i++) {
    // Approximates a Zipf distribution: each power of two of ranks has the same probability.
    const key = `k${Math.floor(2 ** (random.next() * 14))}`;
    const machine = replicas.machines[i % replicas.machines.length]!;
    if (machine.read(utf8(key))) hits++;
    else replicas.set(key);
    if (i % 200 === 0) {
      replicas.clock.pass(touchIntervalMs);
      await turn();
    }
  }
  return hits / reads;
}

test('touches in the log increase the hit ratio, and the replicas remain equal', async (context) => {
  for (const eviction of ['sieve', 's3fifo'] as const) {
    const without = await hitRatio(new Replicas(3, 300, eviction, false));
    const replicas = new Replicas(3, 300, eviction, true);
    const ratio = await hitRatio(replicas);
    context.diagnostic(`${eviction}: ${without} without touches, ${ratio} with ${replicas.touched} of them`);
    assert.ok(ratio > without + 0.01, `${eviction}: ${without} without touches, ${ratio} with`);
    const hashes = new Set(replicas.machines.map((machine) => machine.stateHash()));
    assert.equal(hashes.size, 1, 'each replica read other keys, and holds the same');
  }
});

test('misses reach the log only from their feature level on, and then enlarge the small queue of all replicas', async () => {
  for (const level of [evictionLevel, missesLevel]) {
    const replicas = new Replicas(3, 100, 'sieve', true);
    const [first, second] = replicas.machines as [CacheStateMachine, CacheStateMachine];
    replicas.apply({ type: CommandType.raise, level });
    for (let key = 0; key < 75; key++) for (const _ of [1, 2]) replicas.set(`old${key}`);
    for (let key = 0; key < 70; key++) replicas.set(`new${key}`);
    assert.equal(second.read(utf8('new10')), undefined);
    replicas.clock.pass(touchIntervalMs);
    await turn();
    assert.deepEqual([first.level, first.store.extraSmallBytes > 0], [level, level === missesLevel]);
    assert.equal(first.stateHash(), second.stateHash());
    const { extraSmallBytes } = first.store;
    second.read(utf8('new11'));
    replicas.clock.pass(9 * touchIntervalMs);
    assert.equal(first.store.extraSmallBytes, extraSmallBytes, 'further misses wait');
    replicas.clock.pass(touchIntervalMs);
    assert.equal(first.store.extraSmallBytes, 2 * extraSmallBytes);
  }
});

test('a recreated key counts as one miss in the cluster, whichever nodes have read it before', async () => {
  for (const readers of [[], [0], [1], [0, 1, 2]]) {
    const replicas = new Replicas(3, 100, 'sieve', true);
    const report = async (): Promise<void> => {
      // A small sum of misses is reported only once in ten intervals.
      replicas.clock.pass(10 * touchIntervalMs);
      await turn();
    };
    replicas.apply({ type: CommandType.raise, level: recencyEvictionLevel });
    for (let key = 0; key < 75; key++) for (const _ of [1, 2]) replicas.set(`old${key}`);
    for (let key = 0; key < 70; key++) replicas.set(`new${key}`);
    for (const at of readers) assert.equal(replicas.machines[at]!.read(utf8('new10')), undefined);
    await report();
    replicas.set('new10');
    await report();
    // In a cache this small, one miss moves the boundary by 1% of the 30,000 bytes.
    assert.equal(replicas.machines[0]!.store.extraSmallBytes, 300, `readers: ${readers}`);
  }
});

test('with an eviction policy that ignores reads, there are no touches in the log', async () => {
  const replicas = new Replicas(1, 500, 'fifo', true);
  await hitRatio(replicas);
  assert.equal(replicas.touched, 0);
});

/** The feed of one store. The test completes the writes to the log. */
function slowFeed(): { clock: HandClock; store: Store; feed: TouchFeed; batches: string[][]; answer: () => void } {
  const clock = new HandClock();
  const store = new Store({ maxBytes: 100_000_000, eviction: 'sieve' });
  const batches: string[][] = [];
  let answer = (): void => {};
  const write = (command: Command): Promise<void> => {
    assert.equal(command.type, CommandType.touch);
    if (command.type === CommandType.touch) batches.push(command.keys.map(fromUtf8));
    return new Promise((_, reject) => {
      answer = () => reject(new Error('the leader was lost'));
    });
  };
  return {
    clock,
    store,
    feed: new TouchFeed({ store, level: 1 }, write, clock, () => true),
    batches,
    answer: () => answer(),
  };
}

test('one batch is written at a time, a lost one does not stop the feed, and stop does', async () => {
  const { clock, store, feed, batches, answer } = slowFeed();
  for (const key of ['a', 'b', 'c']) store.set(utf8(key), utf8('v'), { revision: 1 });
  store.get(utf8('a'));
  clock.pass(touchIntervalMs);
  assert.deepEqual(batches, [['a']]);
  store.get(utf8('b'));
  clock.pass(touchIntervalMs * 5);
  assert.deepEqual(batches, [['a']], 'it waits for the answer');
  answer();
  await turn();
  clock.pass(touchIntervalMs);
  assert.deepEqual(batches, [['a'], ['b']]);
  feed.stop();
  assert.equal(clock.pendingTimers, 0);
});

test('a batch has limits for keys and bytes, and every read key is included at some time', async () => {
  const { clock, store, batches, answer } = slowFeed();
  const names = Array.from({ length: 1_000 }, (_, i) => `k${i}`);
  for (const name of names) store.set(utf8(name), utf8('v'), { revision: 1 });
  for (let round = 0; round < 5; round++) {
    // All keys are read repeatedly, faster than they can be written to the log.
    for (const name of names) store.get(utf8(name));
    clock.pass(touchIntervalMs);
    answer();
    await turn();
  }
  assert.ok(batches.every((batch) => batch.length === touchBatchKeys));
  assert.equal(new Set(batches.flat()).size, names.length);

  const long = slowFeed();
  const long64 = Array.from({ length: 4 }, (_, i) => `${i}`.padEnd(40_000, 'x'));
  for (const key of long64) long.store.set(utf8(key), utf8('v'), { revision: 1 });
  for (const key of long64) long.store.get(utf8(key));
  long.clock.pass(touchIntervalMs);
  assert.ok(touchBatchBytes > 40_000);
  assert.equal(long.batches[0]!.length, 2, 'the second passes the bound, and ends the batch');
});

test('a batch grows with the evictions since the last one', () => {
  const { clock, store, batches } = slowFeed();
  store.setMaxBytes(1_000 * 45);
  const keys = Array.from({ length: 2_000 }, (_, i) => utf8(`${1_000 + i}`));
  for (const key of keys) store.set(key, utf8('v'), { revision: 1 });
  for (const key of keys) store.get(key);
  clock.pass(touchIntervalMs);
  assert.equal(batches[0]!.length, 1_000);
});
