import assert from 'node:assert/strict';
import { test } from 'node:test';
import { growthForLargeValues } from './heap-growth.ts';

const growthOf = (heapMib: number, limitMib: number, hostMib: number): number =>
  growthForLargeValues({ heapBytes: heapMib * 2 ** 20, limitBytes: limitMib * 2 ** 20, hostBytes: hostMib * 2 ** 20 });

test('large values add at most 40 MiB to the growth of the heap', () => {
  assert.deepEqual(
    [10, 20, 40, 400].map((heapMib) => growthOf(heapMib, 128, 4_096)),
    [300, 300, 200, 110],
  );
});

test('a small cache, and a host with only the planned memory, keep the default growth', () => {
  assert.equal(growthOf(20, 16, 4_096), 100);
  assert.equal(growthOf(20, 128, 2 * 128 + 160), 100);
  assert.equal(growthOf(20, 124, 512), 100);
});
