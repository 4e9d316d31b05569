import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Epochs } from './epochs.ts';
import { IndexPool } from './index-pool.ts';

const slabBytes = 131_072;

/** A pool whose next blocks come from slabs. */
function slabPool(): IndexPool {
  const pool = new IndexPool(new Epochs(), slabBytes);
  pool.allocate(2 ** 18);
  return pool;
}

test('blocks start as zeros and never overlap', async () => {
  const step = fc.tuple(fc.integer({ min: 1, max: 9_000 }), fc.nat(20));
  const property = fc.property(fc.array(step, { minLength: 100 }), (steps) => {
    const pool = slabPool();
    const held = new Map<number, Uint32Array>();
    for (const [words, slot] of steps) {
      const old = held.get(slot);
      assert.ok(old?.every((word) => word === slot + 1) ?? true);
      if (old) pool.free(old);
      const block = pool.allocate(words);
      assert.deepEqual(block, new Uint32Array(words));
      assert.equal(block.buffer.byteLength, slabBytes);
      held.set(slot, block.fill(slot + 1));
    }
  });
  await fc.assert(property, { numRuns: 10 });
});

test('adjacent free blocks are merged', () => {
  const pool = slabPool();
  const blocks = [pool.allocate(1_024), pool.allocate(1_024), pool.allocate(1_024)];
  for (const at of [0, 2, 1]) pool.free(blocks[at]!);
  assert.equal(pool.freeBytes, 3 * 4_096);
  assert.deepEqual([pool.allocate(3 * 1_024).byteOffset, pool.freeBytes], [0, 0]);
});

test('a view keeps the blocks that it sees, but not those of later views', () => {
  const pool = slabPool();
  const { epochs } = pool;
  const seen = pool.allocate(1_024).fill(7);
  const longView = epochs.open();
  let block = pool.copyAndRetire(seen, longView).fill(8);
  for (let round = 0; round < 20; round++) {
    const view = epochs.open();
    block = pool.copyAndRetire(block, view);
    epochs.close(view);
    assert.ok(block.byteOffset <= 2 * 4_096);
  }
  assert.deepEqual([seen[0], block[0]], [7, 8]);
  epochs.close(longView);
  assert.ok([pool.allocate(1_024), pool.allocate(1_024)].some(({ byteOffset }) => byteOffset === 0));
});
