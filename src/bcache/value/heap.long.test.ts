import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { SeededRandom } from '#base';
import { onlyInFullRun } from '#testing';
import { type Cache, createCache } from '../cache.ts';
import { decodeValue } from './decode.ts';
import { encodeValue } from './encode.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

function usedBytes(): number {
  // Hidden classes and buffers are freed by later collections.
  for (let i = 0; i < 3; i++) collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

const random = new SeededRandom(1);
let lastId = 0;
const list = <T>(length: number, make: (id: number, index: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(++lastId, index));
const row = (columns: number): object => Object.fromEntries(list(columns, (id, index) => [`column${index}`, id]));

const values: Readonly<Record<string, () => unknown>> = {
  'nested rows': () => list(50, (id) => ({ id, name: `item ${id}`, price: id + 0.99, tags: ['new'], seller: { id } })),
  'rows with dates': () => list(50, (id) => ({ id, email: `user${id}@example.com`, at: new Date(1.7e12 + id) })),
  'rows of 12 columns': () => list(20, () => row(12)),
  'rows of 25 columns': () => list(20, () => row(25)),
  'rows of 25 columns without a prototype': () => list(20, () => Object.assign(Object.create(null), row(25))),
  'rows of 200 columns': () => row(200),
  'rows with optional columns': () =>
    list(20, () => Object.fromEntries(Object.entries(row(30)).filter(() => random.below(2)))),
  'small objects': () => ({ id: ++lastId, name: `user ${lastId}`, roles: ['admin'] }),
  'empty objects and arrays': () => list(200, (id) => (id % 2 ? {} : [])),
  integers: () => list(500, (id) => id % 1000),
  'boxed integers': () =>
    list(50, (id) => {
      const [a, b, c, d, e, f] = new Float64Array(6).fill(id);
      return { a, b, c, d, e, f };
    }),
  fractions: () => list(500, (id) => id / 7),
  pairs: () => list(200, (id) => [1.7e12 + id, id % 100]),
  BigInts: () => list(200, BigInt),
  'objects with integer keys': () => list(20, (id) => ({ [id % 1000]: true })),
  'small objects with unique keys': () => list(20, (id) => ({ [`user-${id}`]: 1, [`group-${id}`]: 2 })),
  'large objects with unique keys': () => Object.fromEntries(list(100, (id) => [`user-${id}`, id])),
  'maps and sets': () => new Map(list(33, (id) => [id, new Set([id])])),
  buffers: () => list(50, () => Buffer.alloc(16)),
  errors: () => list(5, (id) => new Error(`error ${id}`)),
  'substrings of long texts': () => list(20, (id) => `${id}`.padEnd(10_000, '.').slice(1, id % 2 ? 30 : 60)),
  'texts with one wide character': () => `${++lastId} €`.padEnd(5_000),
};

const inGate = [
  'rows with dates',
  'small objects',
  'integers',
  'boxed integers',
  'maps and sets',
  'buffers',
  'substrings of long texts',
];

// All caches stay until the end. V8's background compiler can hold a closed one for any time, and it would be freed during
// the next measurement. `node --concurrent-recompilation-delay=300` shows that.
const caches: Cache[] = [];
after(() => Promise.all(caches.map((cache) => cache.close())));

for (const [what, make] of Object.entries(values))
  test(`a cache full of ${what} takes the memory that the manual plans`, {
    skip: !inGate.includes(what) && onlyInFullRun,
  }, async (context) => {
    const maxBytes = 6_000_000;
    const cache = await createCache({ maxBytes });
    caches.push(cache);
    const before = usedBytes();
    for (let i = 0; cache.stats().evictions === 0; i++) cache.set(`key:${i}`, make());
    const used = usedBytes() - before;
    context.diagnostic(`${(used / maxBytes).toFixed(2)} times maxBytes`);
    assert.ok(used <= 1.5 * maxBytes + 300 * cache.stats().keys, `${used} bytes`);
    assert.ok(used >= maxBytes / 3, `only ${used} bytes`);
  });

test('received short strings that repeat share their memory, and each keeps its text', () => {
  // `Aa` and `BB` have the same hash.
  const words = ['shipped', 'United States', 'Aa', 'Home and kitchen', 'BB'];
  const expected = list(100_000, (_, index) => words[index % words.length]!);
  const bytes = encodeValue(expected);
  const before = usedBytes();
  const values = list(4, () => decodeValue(bytes).value);
  // Without sharing, a cell takes about 40 bytes.
  const bytesPerCell = (usedBytes() - before) / (4 * expected.length);
  assert.ok(bytesPerCell < 32, `${bytesPerCell} bytes for each cell`);
  assert.deepEqual(values[3], expected);
});
