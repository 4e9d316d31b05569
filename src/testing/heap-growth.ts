import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * Returns the growth of the heap in bytes while `step` runs 200 times with only minor garbage collections. A large number
 * means that these do not free the objects of a step. A `Map` from which entries are deleted can prevent this: V8 replaces
 * its table again and again, and an old one keeps its entries in memory until the next full garbage collection.
 */
export async function heapGrowth(step: () => void | Promise<void>): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options: { type: 'minor' | 'major' }) => void;
  const run = async (count: number): Promise<void> => {
    for (let i = 1; i <= count; i++) {
      await step();
      if (i % 10 === 0) collect({ type: 'minor' });
    }
  };
  await run(20);
  collect({ type: 'major' });
  const before = getHeapStatistics().used_heap_size;
  await run(200);
  return getHeapStatistics().used_heap_size - before;
}
