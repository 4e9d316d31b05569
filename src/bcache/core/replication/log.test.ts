import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Batch, overheadBytes, UpdateLog } from './log.ts';
import { Positions } from './positions.ts';

const batch = (origin: string, first: number, count: number, bytes = 10): Batch => ({
  origin,
  first,
  count,
  bytes: new Uint8Array(bytes),
  runAt: 0,
});

test('a range of updates is found, in whatever order the batches arrived', () => {
  const log = new UpdateLog(1e6);
  for (const first of [7, 1, 4, 10]) log.add(batch('a/1', first, 3));
  log.add(batch('a/1', 4, 3));
  assert.deepEqual(
    log.range('a/1', 5, 10, 1e6).map((b) => b.first),
    [4, 7, 10],
  );
  assert.equal(log.reach('a/1', 12), 1);
  assert.deepEqual(log.range('b/1', 1, 9, 1e6), []);
});

test('above its limit, the log drops the oldest batches and reports the first available number', () => {
  const log = new UpdateLog(10 * (1000 + overheadBytes));
  for (let i = 0; i < 5000; i++) log.add(batch('a/1', 1 + i * 2, 2, 1000));
  assert.ok(log.bytes <= 10 * (1000 + overheadBytes));
  assert.equal(log.reach('a/1', 10_000), 10_000 - 20 + 1);
  assert.equal(log.range('a/1', 1, 5, 1e6).length, 0);
});

test('a trim spares the batches that have arrived since the previous one', () => {
  const log = new UpdateLog(1e6);
  const confirmed = new Map([['a/1', 2]]);
  log.add(batch('a/1', 1, 1));
  log.trim(confirmed, 0);
  log.add(batch('a/1', 2, 1));
  log.trim(confirmed, 0);
  assert.equal(log.reach('a/1', 2), 2);
});

test('a range does not extend across a gap', () => {
  const log = new UpdateLog(1e6);
  log.add(batch('a/1', 1, 2));
  log.add(batch('a/1', 5, 2));
  assert.equal(log.reach('a/1', 6), 5);
});

test('a range ends with the batch that brings it to the requested size', () => {
  const log = new UpdateLog(1e6);
  for (let i = 0; i < 10; i++) log.add(batch('a/1', 1 + i, 1, 1000));
  assert.equal(log.range('a/1', 1, 10, 2000).length, 2);
  assert.equal(log.range('a/1', 1, 10, 2500).length, 3);
  assert.equal(log.range('a/1', 1, 10, 1).length, 1);
});

test('early sequence numbers are stored until the gap before them is filled', () => {
  const positions = new Positions();
  const a = positions.get('a/1');
  assert.equal(positions.mark(a, 1, 10), true);
  assert.equal(positions.mark(a, 4, 40), true);
  assert.equal(positions.mark(a, 4, 40), false);
  assert.deepEqual([a.seen, a.dot, a.latest], [1, 10, 4]);
  positions.mark(a, 2, 20);
  positions.mark(a, 3, 30);
  assert.deepEqual([a.seen, a.dot, a.early.size], [4, 40, 0]);
  assert.equal(positions.hasSeen('a/1', 40), true);
  assert.equal(positions.hasSeen('a/1', 41), false);
});

test('origins that are gone leave a last position, and the number of last positions is limited', () => {
  const positions = new Positions(3);
  for (let i = 0; i < 5; i++) {
    const origin = `n${i}/1`;
    positions.mark(positions.get(origin), 1, 10);
    positions.retire(positions.get(origin));
  }
  assert.equal(positions.size, 0);
  assert.equal(positions.hasSeen('n4/1', 10), true);
  assert.equal(positions.hasSeen('n0/1', 10), false);
  assert.equal(positions.get('n4/1').seen, 1);
});

test('the first available number is right after any additions, and a full log does not visit all batches for it', () => {
  const log = new UpdateLog(2_000 * (10 + overheadBytes));
  const held: number[] = [];
  let visits = 0;
  for (let i = 0; i < 6_000; i++) {
    // Pairs arrive in the wrong order, and every 2,500th batch is lost.
    const first = 1 + (i ^ 1);
    if (first % 2_500 === 0) continue;
    log.add(Object.defineProperty(batch('a/1', first, 1), 'count', { get: () => Math.sign(++visits) }));
    if (held.push(first) > 2_000) held.shift();
    if (i % 20 !== 1) continue;
    const numbers = new Set(held);
    let reach = i + 2;
    while (numbers.has(reach - 1)) reach--;
    assert.equal(log.reach('a/1', i + 1), reach);
  }
  assert.ok(visits < 30_000, `${visits} visits`);
});
