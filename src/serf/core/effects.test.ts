import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EffectSink } from './effects.ts';

test('an effect appears only in the next result of take, and not in an earlier one', () => {
  const sink = new EffectSink();
  const earlier = sink.take();
  sink.send({ addr: Uint8Array.of(127, 0, 0, 1), port: 7946 }, [], false);
  assert.deepEqual(earlier.sends, []);
  assert.equal(sink.take().sends.length, 1);
  assert.ok(sink.isEmpty);
});
