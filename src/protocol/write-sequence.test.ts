import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { maxUnanswered, WriteSequence } from './write-sequence.ts';

test('each stamp has the next number and that of the oldest unanswered write', async () => {
  await fc.assert(
    fc.property(fc.array(fc.option(fc.nat(30), { nil: undefined }), { maxLength: 200 }), (steps) => {
      const writes = new WriteSequence(7);
      const unanswered: number[] = [];
      let last = 0;
      // A number answers one of the unanswered writes, and undefined starts a new one.
      for (const step of steps) {
        if (step === undefined) {
          unanswered.push(++last);
          assert.deepEqual(writes.next(), { session: 7, sequence: last, lowestUnanswered: unanswered[0] });
        } else {
          const [sequence = 0] = unanswered.splice(step, 1);
          // Only the first answer counts, and none of another session.
          writes.end({ session: 8, sequence: unanswered[0] ?? 0, lowestUnanswered: 1 });
          for (let i = 0; i < 2; i++) writes.end({ session: 7, sequence, lowestUnanswered: 1 });
        }
        assert.equal(writes.unanswered, unanswered.length);
      }
    }),
  );
});

test('a write without an answer stops the sequence after 4,000 numbers', () => {
  const writes = new WriteSequence(7);
  const first = writes.next()!;
  for (let i = 1; i < maxUnanswered; i++) writes.end(writes.next()!);
  assert.equal(writes.next(), undefined);
  assert.equal(writes.unanswered, 1);
  writes.end(first);
  for (let i = 0; i < 3 * maxUnanswered; i++) {
    const stamp = writes.next()!;
    assert.deepEqual(stamp, { session: 7, sequence: maxUnanswered + 1 + i, lowestUnanswered: stamp.sequence });
    writes.end(stamp);
    // Its number has the same place in the ring as a later one.
    writes.end(first);
  }
});
