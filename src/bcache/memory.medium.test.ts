import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { toSpanMs } from './arguments/duration.ts';
import type { Cache } from './cache.ts';
import { local } from './test/local.ts';
import { Pool } from './test/pool.ts';
import { detachedCopy } from './value/own-text.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

const uses: Readonly<Record<string, (cache: Cache<unknown>, part: string, index: number) => unknown>> = {
  'a value': (cache, part, index) => cache.set(`k${index}`, part),
  'a filled value': (cache, part, index) => cache.getOrSet(`k${index}`, () => part),
  'an updated value': (cache, part, index) => cache.update(`k${index}`, () => part),
  'a part of a value': (cache, part, index) => cache.set(`k${index}`, { part }),
  'a repeated short value': (cache, part, index) => {
    const short = part.slice(0, 20);
    return cache.set(`k${index}`, [short, short]);
  },
  'a key': (cache, part) => cache.set(part, 1),
  'the key of a counter': (cache, part) => cache.increment(part),
  'a deleted key': (cache, part) => cache.delete(part),
  'a deleted prefix': (cache, part) => cache.deletePrefix(part),
  'a tag': (cache, part, index) => cache.set(`k${index}`, 1, { tags: [part] }),
  'a tag of a filler': (cache, part, index) =>
    cache.getOrSet(`k${index}`, (_, { setTags }) => {
      setTags([part]);
      return 1;
    }),
  'an invalidated tag': (cache, part) => cache.invalidateTags(part),
  'the name of a namespace': (cache, part) => cache.namespace(part).set('k', 1),
};

for (const [what, use] of Object.entries(uses))
  test(`${what} that was cut from a long text does not keep the long one in memory`, async () => {
    for (const copy of ['freeze', 'clone', 'none'] as const) {
      if (copy === 'none' && ['a part of a value', 'a repeated short value'].includes(what)) continue;
      const { cache } = await local<unknown>({ copy });
      collect();
      const before = getHeapStatistics().used_heap_size;
      const count = 200;
      for (let index = 0; index < count; index++) {
        const whole = Buffer.alloc(100_000, `text ${index} `).toString();
        await use(cache, whole.slice(10 + (index % 50), 50 + index), index);
      }
      collect();
      const growth = getHeapStatistics().used_heap_size - before;
      assert.ok(growth < 5_000_000, `${copy}: ${growth} bytes for ${count} texts`);
      await cache.close();
    }
  });

test('the history of small updates takes no more memory than its limit', () => {
  const logBytes = 4_000_000;
  const pool = new Pool(['a', 'b'], { logBytes });
  const usedBytes = (): number => {
    collect();
    collect();
    return getHeapStatistics().used_heap_size + process.memoryUsage().arrayBuffers;
  };
  const before = usedBytes();
  for (let i = 0; i < 30_000; i++) {
    pool.set('a', 'k', i);
    pool.deliver();
  }
  const bytesPerNode = (usedBytes() - before) / pool.replicas.size;
  assert.ok(bytesPerNode < 1.15 * logBytes, `${bytesPerNode} bytes`);
});

test('durations that differ in each call do not accumulate', () => {
  collect();
  const before = getHeapStatistics().used_heap_size;
  for (let i = 0; i < 50_000; i++) toSpanMs(`${i}s`, 'grace');
  collect();
  const bytes = getHeapStatistics().used_heap_size - before;
  assert.ok(bytes < 1_000_000, `${bytes} bytes`);
});

test('tags count towards maxBytes', async () => {
  const { cache } = await local<number>({ maxBytes: 10_000 });
  const tags = Array.from({ length: 10 }, (_, index) => `${index}`.padEnd(100));
  for (let i = 0; i < 100; i++) cache.set(`k${i}`, i, { tags });
  assert.equal(cache.stats().keys, 9);
  assert.ok(cache.stats().bytes <= 10_000);
  cache.set('k', 1, { tags: Array.from({ length: 20 }, (_, index) => `${index}`.padEnd(1_000)) });
  assert.deepEqual([cache.has('k'), cache.stats().keys], [false, 9]);
  await cache.close();
});

test('detachedCopy returns an equal text, whatever its characters are', () => {
  for (const text of [
    '',
    'short',
    'a text of one byte each \u00ff',
    'ŝtelita teksto',
    'half \ud800 of a pair',
    '😀'.repeat(9_000),
  ])
    assert.equal(detachedCopy(text), text);
});
