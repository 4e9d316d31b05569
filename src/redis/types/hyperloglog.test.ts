import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { estimateCardinality, HyperLogLog, hasCounted } from './hyperloglog.ts';

test('the estimate is near the number of different elements, in both encodings', () => {
  const value = new HyperLogLog();
  for (let count = 1; count <= 100_000; count++) {
    value.add(utf8(`element ${count}`));
    value.add(utf8(`element ${Math.ceil(count / 2)}`));
    if (![1, 10, 1_000, 10_000, 100_000].includes(count)) continue;
    assert.ok(Math.abs(Number(value.count) - count) <= count * 0.03, `${value.count} instead of ${count}`);
    const encoded = value.encode();
    assert.equal(encoded[4], count <= 1_000 ? 1 : 0);
    assert.deepEqual(HyperLogLog.read(encoded).registers, value.registers);
    assert.equal(estimateCardinality(encoded), value.count);
    for (let i = 0; i < 200; i++) {
      const element = utf8(`other ${i}`);
      const copy = HyperLogLog.read(encoded);
      assert.equal(hasCounted(encoded, [utf8('element 1'), element]), copy.isDense && !copy.add(element));
    }
  }
});

test('other values and damaged ones are refused', () => {
  const sparse = new HyperLogLog().encode();
  assert.throws(() => HyperLogLog.read(utf8('HYLL')), /WRONGTYPE Key is not a valid HyperLogLog string value/);
  assert.throws(() => HyperLogLog.read(utf8('x'.repeat(40))), /WRONGTYPE/);
  assert.throws(() => HyperLogLog.read(Buffer.concat([sparse, Buffer.from('x')])), /INVALIDOBJ/);
  const dense = new Uint8Array(100);
  dense.set(sparse.subarray(0, 4));
  assert.throws(() => HyperLogLog.read(dense), /WRONGTYPE/);
});

test('the estimate of a damaged value is an integer of 64 bits', () => {
  const full = new HyperLogLog();
  full.registers.fill(63);
  assert.equal(full.count, -(2n ** 63n));
  full.registers.fill(45);
  assert.equal(typeof full.count, 'bigint');
});
