import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClusterTime, latestStamp, msOf, stampOf } from './cluster-time.ts';

const start = Date.UTC(2026, 0, 1);
const dayMs = 86_400_000;

test('stamps ascend, within a millisecond and when the wall clock goes back', () => {
  const time = new ClusterTime();
  let last = 0;
  for (const wallMs of [start, start, start + 1, start - 10_000, start + 2]) {
    time.advance(wallMs, 0);
    for (let i = 0; i < 5000; i++) {
      const stamp = time.stamp();
      assert.ok(stamp > last);
      last = stamp;
    }
  }
});

test('a stamp is higher than every stamp seen, and the time continues from there', () => {
  const time = new ClusterTime();
  time.advance(start, 0);
  const seen = stampOf(start + dayMs) + 7;
  time.observe(seen);
  assert.equal(time.stamp(), seen + 1);
  time.advance(start + 100, 100);
  assert.equal(time.nowMs, start + dayMs + 100);
});

test('a stamp contains its millisecond, until 2089', () => {
  for (const ms of [start, Date.UTC(2089, 0, 1)]) {
    assert.equal(msOf(stampOf(ms)), ms);
    assert.ok(Number.isSafeInteger(stampOf(ms)));
  }
  assert.equal(msOf(latestStamp), Date.UTC(2088, 0, 1));
});

test('the time does not jump when somebody sets the wall clock, and follows small corrections', () => {
  const time = new ClusterTime();
  time.advance(start, 1000);
  time.advance(start + dayMs + 100, 1100);
  assert.equal(time.nowMs, start + 100);
  time.advance(start - dayMs + 200, 1200);
  assert.equal(time.nowMs, start + 200);
  time.advance(start - dayMs + 350, 1300);
  assert.equal(time.nowMs, start + 350);
});

test('a wall clock outside of 2020 to 2080 leaves room for stamps, and its time passes', () => {
  for (const [wallMs, expected] of [
    [0, Date.UTC(2020, 0, 1)],
    [Date.UTC(2500, 0, 1), Date.UTC(2080, 0, 1)],
  ] as const) {
    const time = new ClusterTime();
    time.advance(wallMs, 0);
    time.advance(wallMs + 100, 100);
    assert.equal(time.nowMs, expected + 100);
    assert.ok(time.stamp() < latestStamp);
  }
});

test('the time can be set back, but not below a stamp that was issued', () => {
  const time = new ClusterTime();
  time.advance(start, 0);
  time.setBack(dayMs);
  assert.equal(time.nowMs, start - dayMs);
  const stamp = time.stamp();
  time.setBack(dayMs);
  assert.equal(time.nowMs, msOf(stamp));
});
