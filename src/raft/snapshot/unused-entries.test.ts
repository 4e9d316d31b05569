import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLent, lendBuffer, tie } from '#base';
import { EntryType, Role } from '../core/message.ts';
import type { Status } from '../core/ready.ts';
import { MemoryStorage } from '../log/storage.ts';
import { unusedEntries } from './compaction-floor.ts';

/** The indexes whose buffers are returned when the first five of six entries are removed. */
function returned(role: Role, matches: readonly number[], changedIndex: number): readonly number[] {
  const storage = new MemoryStorage();
  const buffers = Array.from({ length: 6 }, (_, at) => {
    const buffer = lendBuffer(100_000);
    const data = buffer.subarray(0);
    tie(data, buffer);
    storage.append([{ index: at + 1, term: 1, type: EntryType.normal, data }], undefined);
    return buffer;
  });
  const status = { role, peers: matches.map((matchIndex) => ({ matchIndex })) } as unknown as Status;
  storage.compact(5, unusedEntries(status, changedIndex));
  return buffers.flatMap((buffer, at) => (isLent(buffer) ? [] : [at + 1]));
}

test('the memory of an entry is used again only if it has left the log, and no member, old or new, can lack it', () => {
  assert.deepEqual(returned(Role.leader, [6, 6, 6], 0), [1, 2, 3, 4, 5]);
  assert.deepEqual(returned(Role.leader, [6, 6, 3], 0), [1, 2, 3]);
  assert.deepEqual(returned(Role.leader, [6, 6], 2), [3, 4, 5]);
  assert.deepEqual(returned(Role.follower, [], 0), []);
});
