import { utf8 } from '#base';
import { BackupError } from './errors.ts';
import type { ObjectStorage } from './storage.ts';
import { testObjectName } from './test-objects.ts';

/** Several rounds are needed, because the first also opens the connections, which spreads out its writes. */
const rounds = 3;
const writers = 4;

/**
 * Tests whether only one of several concurrent conditional writes succeeds. Some object stores check the condition and
 * then write without holding a lock. A true result is not proof, because the test can miss a race. Rejects if the
 * object store fails.
 */
export async function testConditionalWriteAtomicity(storage: ObjectStorage): Promise<boolean> {
  let hasWinner = false;
  for (let round = 0; round < rounds; round++) {
    const name = testObjectName();
    const writes = Array.from({ length: writers }, (_, at) =>
      storage.create(name, { chunks: [utf8(`writer ${at}`)], mayBeThrottled: true }),
    );
    // An object store may reject some simultaneous writes of one object with an error.
    const replies = (await Promise.allSettled(writes)).filter((result) => result.status === 'fulfilled');
    const winners = replies.filter(({ value }) => value).length;
    hasWinner ||= winners > 0;
    // Do not wait: with per-key rate limits, the deletion takes a second. If it fails, the leader cleans up later.
    storage.delete(name).catch(() => {});
    if (winners > 1) return false;
    // A single reply proves nothing, so throw the error of one of the failed writes.
    if (replies.length < 2) await Promise.all(writes);
  }
  if (hasWinner) return true;
  throw new BackupError('storage', `${storage.url} throttled all test writes; check its rate limits`);
}
