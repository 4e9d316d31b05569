import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, type WithValue, withLarge } from '#base';
import { PatchedValue } from './patched-value.ts';

test('each part of a value is correct after many patches, and gaps contain zeros', () => {
  const random = new SeededRandom(1);
  const expected = new Uint8Array(10_000).fill(1, 0, 20);
  let length = 20;
  let entry: WithValue = { value: expected.slice(0, length) };
  for (let step = 0; step < 300; step++) {
    const at = random.below(length + 10);
    const bytes = Uint8Array.from({ length: 1 + random.below(8) }, () => random.below(256));
    expected.set(bytes, at);
    length = Math.max(length, at + bytes.length);
    const patched: PatchedValue = new PatchedValue(entry, at, bytes);
    entry = withLarge(patched, {});
    assert.equal(patched.length, length);
    const from = random.below(length);
    const part = new Uint8Array(1 + random.below(length - from)).fill(255);
    patched.copyTo(part, from);
    assert.deepEqual(part, expected.slice(from, from + part.length), `step ${step}`);
  }
});
