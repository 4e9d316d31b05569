// Nodes share one time, so a wrong clock has no effect on the order of writes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteWriter } from '#base';
import { ChangeKind } from '../core/record/change.ts';
import { latestStamp } from '../core/record/cluster-time.ts';
import { encodeBatch, encodeMessage, MessageType } from '../core/replication/message.ts';
import { Pool } from '../test/pool.ts';
import type { Replica } from './replica.ts';

const dayMs = 86_400_000;
const forEver = Number.POSITIVE_INFINITY;

/** Nodes with data, and another one with a wrong clock that joins them. */
function withNewcomer(skewMs: number): Pool {
  const pool = new Pool(['a', 'b']);
  pool.set('a', 'k', 'old');
  pool.pass(2_000);
  pool.skewMs.set('c', skewMs);
  pool.add('c');
  pool.meet();
  return pool;
}

function join(pool: Pool): void {
  pool.connect('c', 'a');
  pool.deliver();
}

function spreadMs(pool: Pool): number {
  const times = [...pool.replicas.keys()].map((name) => pool.now(name).replicator.nowMs);
  return Math.max(...times) - Math.min(...times);
}

function fill(replica: Replica, key: string, startedAt: number): boolean {
  return replica.fill(replica.store.space(''), key, 'filled', { ttlMs: forEver }, startedAt, 10);
}

test('a new node whose clock is a day wrong takes the time of the others', () => {
  for (const skewMs of [dayMs, -dayMs]) {
    const pool = withNewcomer(skewMs);
    const before = pool.now('a').replicator.nowMs;
    join(pool);
    assert.equal(pool.get('a').replicator.nowMs, before);
    assert.ok(spreadMs(pool) < 1);
  }
});

test('a value that is set while a filler runs stays, whichever clock is ahead', () => {
  for (const skewMs of [400, -400, dayMs, -dayMs])
    for (const [filler, setter] of ['ca', 'ac', 'cb', 'bc']) {
      const pool = withNewcomer(skewMs);
      join(pool);
      const startedAt = pool.now(filler!).replicator.stamp();
      pool.nowMs += 5;
      pool.set(setter!, 'k', 'set');
      pool.nowMs += 5;
      fill(pool.now(filler!), 'k', startedAt);
      pool.deliver();
      assert.deepEqual(pool.values('k'), ['set', 'set', 'set'], `${skewMs} ${filler} ${setter}`);
    }
});

test('a value that is set on the first two nodes of a cluster also stays, before either has written', () => {
  for (const skewMs of [400, dayMs]) {
    const pool = new Pool([]);
    pool.skewMs.set('a', skewMs);
    pool.add('a').replicator.alone();
    const startedAt = pool.now('a').replicator.stamp();
    pool.add('b');
    pool.meet();
    pool.connect('b', 'a');
    pool.deliver();
    pool.nowMs += 5;
    pool.set('b', 'k', 'set');
    pool.nowMs += 5;
    fill(pool.now('a'), 'k', startedAt);
    pool.deliver();
    assert.deepEqual(pool.values('k'), ['set', 'set']);
  }
});

test('a node that has seen a value can overwrite and delete it, though the clock of its writer was a day ahead', () => {
  const pool = new Pool([]);
  pool.skewMs.set('a', dayMs);
  for (const name of ['a', 'b', 'c']) pool.add(name).replicator.alone();
  pool.meet();
  for (const key of ['overwritten', 'deleted']) pool.set('a', key, 'from tomorrow');
  pool.deliver();
  pool.set('b', 'overwritten', 'new');
  pool.delete('c', 'deleted');
  pool.deliver();
  assert.deepEqual(pool.values('overwritten'), ['new', 'new', 'new']);
  assert.deepEqual(pool.values('deleted'), [undefined, undefined, undefined]);
  pool.pass(5_000);
  assert.ok(spreadMs(pool) < 1);
});

test('setting the clock while the node runs changes neither its cluster time nor the expiry of values', () => {
  const pool = new Pool(['a', 'b']);
  pool.set('a', 'k', 1, 10_000);
  pool.deliver();
  for (const skewMs of [dayMs, -dayMs, 0]) {
    pool.skewMs.set('a', skewMs);
    pool.pass(2_000);
    assert.deepEqual(pool.values('k'), [1, 1]);
    assert.ok(spreadMs(pool) < 1);
  }
  pool.pass(4_200);
  assert.deepEqual(pool.values('k'), [undefined, undefined]);
});

test('a value never lives longer than its time to live, whatever the clocks say', () => {
  for (const skewMs of [dayMs, -dayMs, 300, -300]) {
    const pool = new Pool([]);
    pool.skewMs.set('b', skewMs);
    for (const name of ['a', 'b']) pool.add(name).replicator.alone();
    pool.meet();
    for (const name of ['a', 'b']) pool.set(name, `of ${name}`, 1, 10_000);
    pool.deliver();
    pool.pass(10_001, 10_001);
    for (const name of ['a', 'b']) assert.deepEqual(pool.values(`of ${name}`), [undefined, undefined]);
  }
});

test('a node reports that a clock was wrong, and by how much', () => {
  const pool = withNewcomer(dayMs);
  pool.connect('c', 'a');
  const events: unknown[] = [];
  for (let round = 0; round < 5; round++) {
    const { wire } = pool;
    pool.wire = [];
    for (const { from, to, bytes } of wire) {
      pool.now(to).replicator.step(from, bytes);
      const { messages, events: seen } = pool.get(to).replicator.take();
      events.push(...seen.filter(({ type }) => type === 'clocks-differ').map((event) => ({ ...event, to })));
      for (const message of messages)
        if (message.to !== undefined) pool.wire.push({ from: to, to: message.to, bytes: message.bytes });
    }
  }
  assert.deepEqual(events, [{ type: 'clocks-differ', peer: 'a', adjustedMs: -dayMs, to: 'c' }]);
});

test('a stamp after 2088 is an invalid message, and the time stays', () => {
  const pool = new Pool(['a']);
  const { replicator } = pool.now('a');
  const before = replicator.nowMs;
  const deletion = new ByteWriter()
    .u8(ChangeKind.delete)
    .text('')
    .text('k')
    .varint(latestStamp + 1);
  assert.throws(
    () => replicator.step('x', encodeBatch('x/1', 1, 1, deletion.finish()).bytes),
    /has an invalid stamp or dot: stamp/,
  );
  const positions = { type: MessageType.positions, wantsReply: false, nowMs: 2 ** 52, echoMs: 0 } as const;
  const entries = [{ origin: 'x/1', seen: 0, dot: 1, reach: 1 }];
  replicator.step('x', encodeMessage({ ...positions, entries }));
  assert.ok(replicator.nowMs >= before && replicator.nowMs < Date.UTC(2089, 0, 1));
  assert.ok(Number.isSafeInteger(replicator.stamp()));
});
