import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IndexPool } from '../memory/index-pool.ts';
import { fingerprintOf, fingerprintOfKey, Ghosts } from './ghosts.ts';

test('a key that is remembered twice loses its oldest place, whatever the layout of the table', () => {
  const keys = Array.from({ length: 100 }, (_, number) => new Uint8Array(Uint32Array.of(number).buffer));
  for (let seed = 0; seed < 50; seed++) {
    const ghosts = new Ghosts(new IndexPool(), seed);
    for (const key of keys.flatMap((one) => [one, one])) ghosts.push(fingerprintOfKey(key), 1_000);
    for (const [number, key] of keys.entries()) {
      assert.ok(ghosts.forget(key));
      assert.deepEqual(ghosts.view()(2 * number), [0, 0]);
    }
  }
});

test('a key of any length has the fingerprint of its bytes in a segment', () => {
  const segment = Uint8Array.from({ length: 300 }, (_, at) => at);
  for (let length = 200; length >= 0; length--)
    assert.deepEqual(
      fingerprintOfKey(segment.subarray(3, 3 + length)),
      fingerprintOf(new DataView(segment.buffer), 3, length),
    );
});
