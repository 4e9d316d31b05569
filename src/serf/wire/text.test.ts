import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { decodeText, encodeText } from './text.ts';

test('only invalid bytes are escaped, and encoding restores them', () => {
  // Characters of one to four bytes, between an invalid byte and a truncated sequence.
  const bytes = Uint8Array.of(0xff, ...utf8('aé€😀'), 0xe2, 0x82);
  const text = '\udcffaé€😀\udce2\udc82';
  assert.equal(decodeText(bytes), text);
  assert.deepEqual(encodeText(text), bytes);
});
