import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IndexPool } from '../memory/index-pool.ts';
import { Entries, type Queue } from './entries.ts';
import { maxSegments } from './entry-row.ts';

/** Creates entries with the revisions 1, 2, … in the given queues. */
function entriesIn(...queues: Queue[]): Entries {
  const entries = new Entries(2 ** 20, new IndexPool());
  queues.forEach((queue, i) => {
    entries.initialize(entries.allocateId(), i + 1, queue);
  });
  return entries;
}

test('the digest depends on the queues, their order, the accesses and the revisions, but not on earlier operations', () => {
  const digests = [
    entriesIn(),
    entriesIn(0),
    entriesIn(1),
    entriesIn(0, 0),
    entriesIn(0, 1),
    entriesIn(1, 0),
    entriesIn(1, 1),
  ];
  assert.equal(new Set(digests.map((entries) => entries.digest.toString())).size, digests.length);
  const moved = entriesIn(0, 0, 1);
  const before = moved.digest.toString();
  moved.unlink(1);
  moved.push(1, 0);
  const other = moved.digest.toString();
  assert.notEqual(other, before, '2 before 1');
  moved.unlink(2);
  moved.push(2, 0);
  assert.equal(moved.digest.toString(), before, '1 before 2 again');
  moved.setTouches(3, 2);
  assert.notEqual(moved.digest.toString(), before);
  moved.setTouches(3, 0);
  moved.setRevision(1, 7);
  moved.setRevision(2, 9);
  assert.notEqual(moved.digest.toString(), before);
  moved.setRevision(2, 2);
  moved.setRevision(1, 1);
  assert.equal(moved.digest.toString(), before);
  for (const id of [2, 3, 1]) moved.unlink(id);
  assert.equal(moved.digest.toString(), entriesIn().digest.toString());
});

test('revision, bits and position share a row and do not affect each other, up to their limits', () => {
  const revisions = [0, 1, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER];
  for (const segmentBytes of [4096, 5000, 2 ** 20, 2 ** 26]) {
    const entries = new Entries(segmentBytes, new IndexPool());
    entries.initialize(entries.allocateId(), 1, 1);
    const last = maxSegments(segmentBytes) - 1;
    for (const revision of revisions)
      for (const segment of [0, 1, last >>> 1, last])
        for (const offset of [0, 1, segmentBytes - 1])
          for (const touches of [0, 3]) {
            entries.setRevision(1, revision);
            entries.setTouches(1, touches);
            entries.setPosition(1, segment, offset);
            entries.setExpires(1, touches === 0);
            assert.equal(entries.revision(1), revision);
            assert.deepEqual([entries.touches(1), entries.queue(1)], [touches, 1]);
            assert.deepEqual([entries.segment(1), entries.offset(1)], [segment, offset]);
            const view = entries.view();
            assert.deepEqual([view.segment(1), view.offset(1), view.revision(1)], [segment, offset, revision]);
          }
  }
});
