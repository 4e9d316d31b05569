import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type Reply, ReplyType } from '#protocol';
import { SessionReplies } from './session-replies.ts';

const ok = (revision: number): Reply => ({ type: ReplyType.ok, revision });

test('replies are found by their number and keep their order, like in a Map', async () => {
  const reply = fc.oneof(
    { weight: 8, arbitrary: fc.nat().map(ok) },
    fc.constant({ type: ReplyType.notFound, revision: 0 }),
    fc.nat().map((count) => ({ ...ok(3), count })),
  );
  // A client without gaps, and one whose numbers are far apart.
  const gap = fc.oneof({ weight: 20, arbitrary: fc.constant(1) }, fc.integer({ min: 1, max: 2 ** 40 }));
  const steps = fc.array(fc.record({ gap, reply, deleted: fc.option(fc.nat(60), { nil: undefined }) }), {
    maxLength: 300,
    size: 'max',
  });
  await fc.assert(
    fc.property(steps, (all) => {
      const replies = new SessionReplies();
      const expected = new Map<number, Reply>();
      let sequence = 0;
      for (const { gap: more, reply: added, deleted } of all) {
        sequence += more;
        replies.add(sequence, added);
        expected.set(sequence, added);
        const old = deleted === undefined ? undefined : [...expected.keys()][deleted];
        if (old !== undefined) {
          replies.delete(old);
          replies.delete(old);
          expected.delete(old);
          assert.equal(replies.get(old), undefined);
        }
        assert.equal(replies.size, expected.size);
      }
      for (const [number, one] of expected) assert.deepEqual(replies.get(number), one);
      assert.deepEqual(
        replies.all().map((one) => [one.sequence, one.reply]),
        [...expected],
      );
    }),
  );
});

test('the ring grows and shrinks with the number of replies', () => {
  const replies = new SessionReplies();
  for (const count of [4_000, 10, 4_000]) {
    const first = replies.all().at(-1)?.sequence ?? 0;
    for (let i = 1; i <= count; i++) replies.add(first + i, ok(i));
    assert.equal(replies.size, count);
    for (let i = 1; i < count; i++) replies.delete(first + i);
    assert.deepEqual(replies.get(first + count), ok(count));
    replies.delete(first + count);
    assert.equal(replies.size, 0);
  }
});
