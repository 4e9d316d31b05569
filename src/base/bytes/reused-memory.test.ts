import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lendBuffer, returnBuffer, tailOf } from './buffer-pool.ts';
import { ByteWriter } from './bytes.ts';

test('under `npm test`, a view loses its bytes when its memory is given back', () => {
  const [lent, writer] = [lendBuffer(20_000).fill(1), new ByteWriter().u8(1)];
  const views = [lent.subarray(0, 1), writer.finish()];
  returnBuffer(tailOf(lent, 10_000));
  writer.reset();
  assert.deepEqual([views[0]![0], views[1]![0]], [0xdb, 0xdb]);
});
