import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LargeValue, withLarge } from '#base';
import { ValueReader } from './value-reader.ts';

class Zeros extends LargeValue {
  copiedBytes = 0;

  copyTo(target: Uint8Array): void {
    this.copiedBytes += target.fill(0).length;
  }
}

test('a read of a range reserves and copies only that part of a large value', async () => {
  const large = new Zeros(100_000);
  const meta = { revision: 7, expiresAtMs: 0, flags: 0 };
  const store = { peekMeta: () => ({ ...meta, valueBytes: large.length }), sizeOf: () => large.length };
  const reader = new ValueReader(async (_options, read) => read(() => withLarge(large, meta)), { store });
  const reserved: number[] = [];
  const found = await reader.read(Uint8Array.of(1), {
    range: { first: 10, last: 14, ifRange: undefined },
    admit: (bytes) => void reserved.push(bytes),
  });
  assert.deepEqual([found?.value.length, found?.wholeLength, large.copiedBytes, reserved], [5, 100_000, 5, [5]]);
});
