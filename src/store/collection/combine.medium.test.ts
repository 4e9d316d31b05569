import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type Collection,
  CollectionType,
  type Combining,
  compareBytes,
  finish,
  fromUtf8,
  type Item,
  item,
  noBytes,
  SeededRandom,
  utf8,
} from '#base';
import { seedCount } from '#testing';
import { Store } from '../store.ts';
import { orderingScores } from './score-order.ts';

const { set, sortedSet } = CollectionType;
const aggregates: Readonly<Record<Combining['aggregate'], (one: number, other: number) => number>> = {
  sum: (one, other) => one + other,
  min: (one, other) => Math.min(one, other),
  max: (one, other) => Math.max(one, other),
};

/** The scores of the result by member, computed with maps. */
function expected(
  sources: readonly ReadonlyMap<string, number>[],
  { how, weights, aggregate }: Combining,
): ReadonlyMap<string, number> {
  const result = new Map<string, number>();
  const members = new Set(sources.flatMap((source) => [...source.keys()]));
  for (const member of members) {
    const places = sources.flatMap((source, at) => (source.has(member) ? [at] : []));
    const isIn = { union: true, intersection: places.length === sources.length, difference: places.join() === '0' };
    const scores = places.map((at) => sources[at]!.get(member)! * (weights[at] ?? 1));
    // There is no negative zero.
    if (isIn[how]) result.set(member, scores.reduce(aggregates[aggregate]) || 0);
  }
  return result;
}

const scoresOf = (collection: Collection): ReadonlyMap<string, number> =>
  new Map(
    collection
      .range(0, collection.size)
      .map(({ member, score }) => [fromUtf8(member), collection.type === set ? 1 : score]),
  );

test('combinations have the members and scores that maps give, whatever the sizes and forms of the sources', () => {
  const random = new SeededRandom(3);
  const sizes = [0, 1, 10, 200, 3_000];
  for (let run = 0; run < seedCount(150); run++) {
    const store = new Store({ maxBytes: 1e9 });
    const type = run % 2 === 0 ? set : sortedSet;
    const sources = Array.from({ length: 1 + random.below(4) }, (_, at) => {
      const size = sizes[random.below(sizes.length)]!;
      const own = type === sortedSet && random.below(3) === 0 ? set : type;
      store.edit(utf8(`${at}`), own, at + 1, (draft) => {
        for (let i = 0; i < size; i++) {
          const name = `member ${random.below(2 * size)}`;
          const member = utf8(i % 50 === 0 ? 'long '.repeat(200) + name : name);
          draft.put(item(member, noBytes, own === set ? 0 : random.below(9)));
        }
        return true;
      });
      return store.get(utf8(`${at}`))?.collection;
    });
    const combining: Combining = {
      how: (['union', 'intersection', 'difference'] as const)[random.below(3)]!,
      weights: type === set ? [] : [2, -1, 0.5],
      aggregate: type === set ? 'max' : (['sum', 'min', 'max'] as const)[random.below(3)]!,
    };
    const wanted = expected(
      sources.map((one) => (one ? scoresOf(one) : new Map<string, number>())),
      combining,
    );
    const result = finish(store.combining(type, sources, combining));
    assert.deepEqual(new Map([...scoresOf(result)].sort()), new Map([...wanted].sort()));
    checkAs(store, result);
  }
});

test('scores are ordered as numbers, and equal ones by their texts', () => {
  const random = new SeededRandom(9);
  const texts = [
    (at: number) => `member ${at}`,
    (at: number) => 'a'.repeat(at % 9),
    () => `${random.below(1e9)}\0${random.below(9)}`,
    (at: number) => `${'same beginning'.repeat(at % 2)}\0\0${at % 5_000}`,
  ];
  for (const size of [1, 1_000, 10_000])
    for (const draw of [() => random.below(50) - 25, () => 1, () => (random.below(1e6) - 5e5) / 7])
      for (const text of texts) {
        const scores = Float64Array.from({ length: size }, draw);
        scores[0] = Number.NEGATIVE_INFINITY;
        const members = Array.from({ length: size }, (_, at) => utf8(text(at)));
        const order = finish(
          orderingScores(scores, (at, view) => {
            view.bytes = members[at]!;
            view.end = view.bytes.length;
          }),
        );
        const shown = (at: number): string => `${scores[at]} ${fromUtf8(members[at]!)}`;
        const wanted = [...scores.keys()].sort((a, b) =>
          scores[a] === scores[b] ? compareBytes(members[a]!, members[b]!) : scores[a]! - scores[b]!,
        );
        assert.equal(new Set(order).size, size);
        assert.deepEqual([...order].map(shown), wanted.map(shown));
      }
});

test('a part of a sorted set has its items, and the other collection does not change', () => {
  for (const size of [5, 100, 3_000])
    for (const [from, count] of [
      [0, size],
      [1, 2],
      [Math.floor(size / 3), Math.floor(size / 2)],
    ] as const) {
      const store = new Store({ maxBytes: 1e9 });
      const key = utf8('key');
      store.edit(key, sortedSet, 1, (draft) => {
        for (let i = 0; i < size; i++) draft.put(item(utf8(`member ${i}`), noBytes, i % 100));
        return true;
      });
      const source = (): Collection => store.get(key)!.collection!;
      const [before, wanted] = [source().range(0, size), source().range(from, count)];
      const part = finish(store.parting(source(), from, count));
      assert.deepEqual(part.range(0, count), wanted);
      checkAs(store, part);
      assert.deepEqual(source().range(0, size), before);
    }
});

/** The result is stored with the description that the same items get one by one, and its memory can be freed. */
function checkAs(store: Store, result: ReturnType<Store['newDraft']>): void {
  const items: readonly Item[] = result.range(0, result.size);
  const one = new Store({ maxBytes: 1e9 });
  one.edit(utf8('to'), result.type, 1, (draft) => {
    for (const member of items) draft.put(member);
    return items.length > 0;
  });
  // A copy shares the pages of long members, which stay when it is deleted.
  store.discard(finish(store.combining(result.type, [result], { how: 'union', weights: [], aggregate: 'sum' })));
  store.assign(utf8('to'), result, { revision: 100 });
  const stored = store.get(utf8('to'))?.collection;
  const single = one.get(utf8('to'))?.collection;
  assert.equal(stored?.size, single?.size);
  // Small collections have two forms, which differ in their size.
  if (items.length > 200) assert.equal(stored?.bytes, single?.bytes);
  const byMember = (a: Item, b: Item): number => compareBytes(a.member, b.member);
  assert.deepEqual(stored?.range(0, items.length).sort(byMember), single?.range(0, items.length).sort(byMember));
  const snapshot = store.snapshot();
  const restored = new Store({ maxBytes: 1e9 }).restore();
  for (const chunk of snapshot.chunks()) restored.write(chunk);
  // This checks the digest of each collection.
  restored.finish();
  snapshot.close();
  store.delete(utf8('to'));
}
