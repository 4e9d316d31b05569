import { randomBytes } from 'node:crypto';
import { utf8 } from '@dcache/base';
import type { ObjectStorage } from './storage.js';

/** The first round also opens the connections, so its writes arrive less closely together. */
const rounds = 3;
const writers = 4;

/** The name of an object that only tests the object store, and is deleted at once. */
export function probeName(): string {
  return `probe-${randomBytes(8).toString('hex')}`;
}

/**
 * Whether only one of several simultaneous conditional writes succeeds. Some object stores test the condition and then
 * write, without a lock in between. True is no proof, because a race can be missed. Rejects if the object store fails.
 */
export async function hasAtomicCondition(storage: ObjectStorage): Promise<boolean> {
  for (let round = 0; round < rounds; round++) {
    const name = probeName();
    const writes = Array.from({ length: writers }, (_, at) => storage.create(name, { chunks: [utf8(`writer ${at}`)] }));
    // An object store may refuse some simultaneous writes of one object with an error.
    const replies = (await Promise.allSettled(writes)).filter((result) => result.status === 'fulfilled');
    const isRacy = replies.filter(({ value }) => value).length > 1;
    // A leftover of a few bytes does not change the result.
    await storage.delete(name).catch(() => {});
    if (isRacy) return false;
    // A single reply shows nothing, so the error of another write counts.
    if (replies.length < 2) await Promise.all(writes);
  }
  return true;
}
