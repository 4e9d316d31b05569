import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { utf8 } from './bytes.ts';
import { fromLatin1, fromShortAscii } from './latin1.ts';

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 130, size: 'max' }),
  fc.uint8Array({ maxLength: 130, max: 0x7f, size: 'max' }),
);

test('short and long bytes become the same text as with Buffer', async () => {
  await fc.assert(
    fc.property(bytes, (given) => {
      const view = Uint8Array.of(1, ...given, 2).subarray(1, -1);
      assert.equal(fromLatin1(view), Buffer.from(given).toString('latin1'));
      const isShortAscii = given.length <= 64 && given.every((byte) => byte < 0x80);
      assert.equal(fromShortAscii(view), isShortAscii ? Buffer.from(given).toString() : undefined);
    }),
  );
});

test('short and long text becomes the same UTF-8 as with TextEncoder', async () => {
  const text = (unit: 'binary' | 'binary-ascii') => fc.string({ unit, maxLength: 130, size: 'max' });
  await fc.assert(
    fc.property(fc.oneof(text('binary'), text('binary-ascii')), (given) => {
      assert.deepEqual(utf8(given), new TextEncoder().encode(given));
    }),
  );
});
