import assert from 'node:assert/strict';
import { test } from 'node:test';
import { slotsByAge } from './age-order.ts';
import { Slots } from './slots.ts';

/** Returns slots whose stamps are a permutation of 0 to `count` - 1. */
function shuffled(count: number): Slots {
  const slots = new Slots(count + 1);
  for (let i = 0; i < count; i++) {
    const slot = slots.allocate();
    slots.pairs[slot * 2] = `k${i}`;
    slots.stamps[slot] = (i * 7_919) % count;
  }
  return slots;
}

test('each slot is listed once, close to its place by age', () => {
  for (const count of [0, 1, 15, 17, 257, 10_000]) {
    const slots = shuffled(count);
    const stamps = Array.from(slotsByAge(slots), (slot) => slots.stamps[slot]!);
    assert.deepEqual([stamps.length, new Set(stamps).size], [count, count]);
    assert.ok(stamps.every((stamp, place) => Math.abs(stamp - place) <= count / 8));
  }
});

test('a slot whose stamp changes meanwhile is listed once, and a freed one is not listed', () => {
  const slots = shuffled(1_000);
  const listed: number[] = [];
  for (const slot of slotsByAge(slots)) {
    if (listed.push(slot) !== 500) continue;
    for (let other = 0; other < 1_000; other++) slots.stamps[other] = other % 2 === 0 ? 0 : 5_000;
    slots.free(Array.from({ length: 1_000 }, (_, other) => other).find((other) => !listed.includes(other))!);
  }
  assert.deepEqual([listed.length, new Set(listed).size], [999, 999]);
});
