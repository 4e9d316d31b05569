import { utf8 } from '@dcache/base';
import { BackupError } from './errors.js';
import type { ObjectStorage } from './storage.js';
import { testObjectName } from './test-objects.js';

/** The first round also opens the connections, so its writes arrive less closely together. */
const rounds = 3;
const writers = 4;

/**
 * Whether only one of several simultaneous conditional writes succeeds. Some object stores test the condition and then
 * write, without a lock in between. True is no proof, because a race can be missed. Rejects if the object store fails.
 */
export async function hasAtomicCondition(storage: ObjectStorage): Promise<boolean> {
  let hasWinner = false;
  for (let round = 0; round < rounds; round++) {
    const name = testObjectName();
    const writes = Array.from({ length: writers }, (_, at) =>
      storage.create(name, { chunks: [utf8(`writer ${at}`)], mayBeThrottled: true }),
    );
    // An object store may refuse some simultaneous writes of one object with an error.
    const replies = (await Promise.allSettled(writes)).filter((result) => result.status === 'fulfilled');
    const winners = replies.filter(({ value }) => value).length;
    hasWinner ||= winners > 0;
    // The deletion takes a second on an object store that limits the writes of one key. The leader sweeps up after a failure.
    storage.delete(name).catch(() => {});
    if (winners > 1) return false;
    // A single reply shows nothing, so the error of another write counts.
    if (replies.length < 2) await Promise.all(writes);
  }
  if (hasWinner) return true;
  throw new BackupError('storage', `${storage.url} has throttled all writes of a test; check its rate limits`);
}
