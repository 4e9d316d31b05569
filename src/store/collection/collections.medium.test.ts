import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  ByteReader,
  type Collection,
  type CollectionDraft,
  CollectionType,
  finish,
  fromUtf8,
  type Item,
  item,
  noBytes,
  readItem,
  SeededRandom,
  utf8,
} from '#base';
import { seedCount } from '#testing';
import { Store } from '../store.ts';
import { ArrayCollection } from '../test/array-collection.ts';

const { hash, list, sortedSet } = CollectionType;

/** Draws the arguments of random changes. */
class Draw {
  readonly random: SeededRandom;
  /** Number of different members. With more, collections become larger. */
  readonly spread: number;

  constructor(seed: number, spread: number) {
    this.random = new SeededRandom(seed);
    this.spread = spread;
  }

  below(bound: number): number {
    return this.random.below(bound);
  }

  member(): Uint8Array {
    const name = `member${this.below(this.spread)}`;
    // Long members that only differ at their end.
    return utf8(this.below(40) === 0 ? 'long '.repeat(120 + this.below(2)) + name : name);
  }

  value(): Uint8Array {
    return utf8('v'.repeat(this.below(50) === 0 ? this.below(9_000) : this.below(20)));
  }

  item(type: CollectionType): Item {
    const score = this.below(4) === 0 ? -(this.below(100) + 1) / 7 : this.below(this.spread);
    if (type === sortedSet) return item(this.member(), noBytes, score);
    return item(this.member(), type === CollectionType.set ? noBytes : this.value());
  }
}

/** The ranks of every item whose rank is a multiple of `step`, but not the first one. */
function every(size: number, step: number): readonly number[] {
  return Array.from({ length: size }, (_, rank) => rank).filter((rank) => rank > 0 && rank % step === 0);
}

/** Makes the same random change in both collections, which must have the same result. */
function changeBoth(draft: CollectionDraft, model: ArrayCollection, draw: Draw, grows: boolean): void {
  const { size, type } = model;
  const adds = draw.below(10) < (grows ? 7 : 3);
  if (type === list) {
    const rank = [0, size, draw.below(size + 1)][draw.below(3)]!;
    const element = draw.value();
    const kind = draw.below(500);
    const count = kind === 0 ? size - rank : kind < 20 ? Math.min(size - rank, 1 + draw.below(200)) : 1;
    for (const one of [draft, model])
      if (rank < size && adds && kind < 100) one.replace(rank, element);
      else if (adds && size < draw.spread && kind < 110) one.insertAll(rank, Array(3 * count).fill(element));
      else if (adds && size < draw.spread) one.insert(rank, element);
      else if (kind < 30) finish(one.removingEach(every(size, 1 + (kind % 12))));
      else if (rank < size) one.removeAt(rank, count);
    return;
  }
  if (draw.below(1_000) === 0 && isOrdered(type)) {
    const ranks = every(size, 1 + draw.below(12));
    const [removed, wanted]: [Item[], Item[]] = [[], []];
    finish(draft.removingEach(ranks, (one) => removed.push(one)));
    finish(model.removingEach(ranks, (one) => wanted.push(one)));
    assert.deepEqual(removed, wanted);
  } else if (adds) {
    const one = draw.item(type);
    assert.equal(draft.put(one), model.put(one));
  } else if (draw.below(10) === 0 && size > 0 && isOrdered(type)) {
    const rank = draw.below(size);
    const count = draw.below((draw.below(10) === 0 ? size - rank : Math.min(20, size - rank)) + 1);
    for (const one of [draft, model]) one.removeAt(rank, count);
  } else {
    const member = draw.member();
    assert.equal(draft.remove(member), model.remove(member));
  }
}

/** Whether all forms of a collection have the same order. */
const isOrdered = (type: CollectionType): boolean => type !== hash && type !== CollectionType.set;

const textOf = ({ member, value, score }: Item): string => `${fromUtf8(member)} ${fromUtf8(value)} ${score}`;

/** All items. Those of hashes and sets have an arbitrary order. */
function contentOf(collection: Collection | undefined): readonly string[] {
  if (!collection) return [];
  const items = collection.range(0, collection.size).map(textOf);
  assert.equal(items.length, collection.size);
  return isOrdered(collection.type) ? items : items.toSorted();
}

function compare(collection: Collection | undefined, model: ArrayCollection, draw: Draw): void {
  const { size, type } = model;
  assert.equal(collection?.size ?? 0, size);
  assert.deepEqual(contentOf(collection), contentOf(model));
  if (!collection) return;
  const all = collection.range(0, size).map(textOf);
  assert.deepEqual(collection.range(size - 1, size, -1).map(textOf), all.toReversed());
  const rank = draw.below(size);
  assert.deepEqual(collection.range(rank, 7).map(textOf), all.slice(rank, rank + 7));
  assert.equal(textOf(collection.at(rank)!), all[rank]);
  const packed = (count: number, step: 1 | -1): readonly string[] =>
    collection.packedRange(rank, count, step).flatMap((chunk) => {
      const items: Item[] = [];
      for (const reader = new ByteReader(chunk); reader.remaining > 0;) items.push(readItem(reader, type));
      return items.map(textOf);
    });
  assert.deepEqual(packed(size - rank, 1), all.slice(rank));
  assert.deepEqual(packed(rank + 1, -1), all.slice(0, rank + 1).toReversed());
  if (type === list) {
    for (const element of [draw.value(), collection.at(rank)!.value])
      for (const step of [1, -1] as const)
        for (const from of [0, rank, size - 1])
          assert.equal(collection.search(element, from, step), model.search(element, from, step));
    return;
  }
  for (let i = 0; i < 20; i++) {
    const member = draw.member();
    assert.deepEqual(collection.find(member), model.find(member));
    assert.equal(collection.has(member), model.has(member));
    if (isOrdered(type)) assert.equal(collection.rankOf(member), model.rankOf(member));
    if (type === CollectionType.stream)
      for (const orEqual of [true, false])
        assert.equal(collection.countBefore(member, orEqual), model.countBefore(member, orEqual));
  }
  // Nothing scans a stream.
  if (type === CollectionType.stream) return;
  const scanned: string[] = [];
  for (let place = 0, isFirst = true; isFirst || place !== 0; isFirst = false) {
    const { items, next } = collection.scan(place, 10);
    scanned.push(...items.map(textOf));
    place = next;
  }
  assert.deepEqual(scanned.toSorted(), all.toSorted());
  if (type !== sortedSet) return;
  for (const orEqual of [true, false]) {
    const score: number = collection.at(rank)!.score;
    for (const bound of [score, score + 0.5, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY])
      assert.equal(collection.countBelow(bound, orEqual), model.countBelow(bound, orEqual));
  }
}

// The model of a stream is slow.
for (const [name, type] of Object.entries(CollectionType))
  for (const spread of [30, 300, type === CollectionType.stream ? 600 : seedCount(4_000, 1_200)])
    test(`a ${name} of up to ${spread} items is that of the model, whatever is open`, () => {
      const draw = new Draw(type, spread);
      const store = new Store({ maxBytes: 2 ** 30 });
      const key = utf8('key');
      const model = new ArrayCollection(type);
      const read = (): Collection | undefined => store.get(key)?.collection;
      let kept: { readonly items: ReturnType<Collection['keep']>; readonly content: readonly string[] } | undefined;
      let revision = 0;
      for (let step = 0; step < 6 * Math.min(spread, 300); step++) {
        const grows = Math.floor((step / (2 * Math.min(spread, 300))) % 2) === 0;
        store.edit(key, type, ++revision, (draft) => {
          for (let i = 0; i < 1 + spread / 100; i++) changeBoth(draft, model, draw, grows);
          return true;
        });
        if (draw.below(spread) < 2) compare(read(), model, draw);
        if (draw.below(50) === 0) store.tidy();
        if (draw.below(spread) >= 3) continue;
        if (kept) assert.deepEqual(contentOf(kept.items), kept.content, 'kept items do not change');
        kept?.items.release();
        const now = read();
        kept = now && { items: now.keep(), content: contentOf(now) };
        const before = store.stateHash();
        store.attempt(() => {
          const outer = read()?.draft() ?? store.newDraft(type);
          const outerModel = model.draft();
          for (let i = 0; i < 100; i++) changeBoth(outer, outerModel, draw, grows);
          const inner = outer.draft();
          const innerModel = outerModel.draft();
          for (let i = 0; i < 100; i++) changeBoth(inner, innerModel, draw, !grows);
          for (let i = 0; i < 100; i++) changeBoth(outer, outerModel, draw, grows);
          assert.deepEqual(contentOf(inner), contentOf(innerModel));
          assert.deepEqual(contentOf(outer), contentOf(outerModel), 'drafts are independent');
        });
        assert.equal(store.stateHash(), before);
        assert.deepEqual(contentOf(read()), contentOf(model), 'an attempt changes nothing');
      }
      kept?.items.release();
      compare(read(), model, draw);
    });

/** Fills a collection of each type with many items. */
function fill(store: Store, count: number, revision = 0): void {
  for (const type of Object.values(CollectionType))
    store.edit(utf8(`large ${type}`), type, revision + type, (draft) => {
      for (let i = 0; i < count; i++)
        if (type === list) draft.insert(i, utf8(`element ${i}`));
        else
          draft.put(item(utf8(`member ${i}`), type === hash ? utf8(String(i)) : noBytes, type === sortedSet ? i : 0));
      return true;
    });
}

test('deleting a collection, or writing a value in its place, returns its memory', () => {
  const store = new Store();
  const { allocatedBytes } = store.stats();
  fill(store, 20_000);
  assert.ok(store.stats().allocatedBytes > allocatedBytes + 4 * 2 ** 20);
  const { liveBytes, allocatedBytes: full } = store.stats();
  assert.ok(liveBytes > 0.6 * full && liveBytes < 1.2 * full, `${liveBytes} logical bytes take ${full}`);
  for (const type of Object.values(CollectionType)) {
    if (type === hash) store.set(utf8('large 1'), utf8('value'), { revision: 9 });
    else if (type === list) store.edit(utf8('large 4'), list, 10, (draft) => draft.removeAt(0, draft.size) ?? true);
    else store.delete(utf8(`large ${type}`));
  }
  assert.equal(store.stats().liveBytes, 'large 1value'.length + 40);
  for (let i = 0; i < 30; i++) store.tidy();
  assert.ok(
    store.stats().allocatedBytes < allocatedBytes + 1.5 * 2 ** 20,
    `${store.stats().allocatedBytes} bytes are left`,
  );
});

test('a snapshot contains the collections of its time, and its store continues like the others', () => {
  const store = new Store({ maxBytes: 2 ** 26 });
  fill(store, 3_000);
  const huge = 'x'.repeat(200_000);
  store.edit(utf8('huge'), hash, 5, (draft) => draft.put(item(utf8(`${huge}1`), utf8(huge))));
  store.edit(utf8('small'), hash, 6, (draft) => draft.put(item(utf8('a'), utf8('b'))));
  const before = store.stateHash();
  const snapshot = store.snapshot();
  fill(store, 5_000, 10);
  store.delete(utf8('huge'));
  const copy = new Store();
  const restorer = copy.restore();
  for (const chunk of snapshot.chunks()) restorer.write(chunk);
  restorer.finish();
  assert.equal(copy.stateHash(), before);
  assert.equal(fromUtf8(copy.get(utf8('huge'))!.collection!.find(utf8(`${huge}1`))!.value), huge);
  fill(copy, 5_000, 10);
  copy.delete(utf8('huge'));
  assert.equal(copy.stateHash(), store.stateHash());
  assert.equal(copy.stats().liveBytes, store.stats().liveBytes);
});

test('a snapshot has the version of earlier programs, unless it contains collections', () => {
  const store = new Store();
  const version = (): number => [...store.snapshot().chunks()][0]![9]!;
  store.set(utf8('a'), utf8('value'), { revision: 1 });
  assert.equal(version(), 1);
  store.edit(utf8('b'), hash, 2, (draft) => draft.put(item(utf8('a'), utf8('b'))));
  assert.equal(version(), 2);
  store.delete(utf8('b'));
  assert.equal(version(), 1);
});

test('a snapshot with wrong items is refused', () => {
  const store = new Store();
  fill(store, 500);
  store.delete(utf8('large 5'));
  const frames = [...store.snapshot().chunks()];
  const restore = (chunks: readonly Uint8Array[]): void => {
    const restorer = new Store().restore();
    for (const chunk of chunks) restorer.write(chunk);
    restorer.finish();
  };
  restore(frames);
  const isItems = (frame: Uint8Array): boolean => frame[4] === 6;
  const first = frames.findIndex(isItems);
  assert.throws(() => restore(frames.toSpliced(first, 1)), { code: 'corrupt-snapshot' }, 'missing items');
  // The last ones belong to a list, which can have equal elements.
  const last = frames.findLastIndex(isItems);
  assert.throws(() => restore(frames.toSpliced(last, 0, frames[last]!)), { code: 'corrupt-snapshot' }, 'twice');
  assert.throws(() => restore(frames.filter((frame) => !isItems(frame))), { code: 'corrupt-snapshot' });
});

test('the digest of a list depends on the order of its elements', () => {
  const hashOf = (...elements: string[]): string => {
    const store = new Store();
    store.edit(utf8('l'), list, 1, (draft) => {
      for (let i = 0; i < 200; i++) draft.insert(draft.size, utf8(`same ${i}`));
      for (const element of elements) draft.insert(100, utf8(element));
      return true;
    });
    return store.stateHash();
  };
  assert.notEqual(hashOf('a', 'b'), hashOf('b', 'a'));
  assert.equal(hashOf('a', 'b'), hashOf('a', 'b'));
});

test('a copy shares the pages of a collection, and each changes and disappears alone', () => {
  for (const type of Object.values(CollectionType)) {
    const draw = new Draw(type, 2_000);
    const store = new Store();
    const keys = ['a', 'b', 'c', 'd'].map(utf8);
    const models = new Map<Uint8Array, ArrayCollection>();
    let revision = 0;
    for (let step = 0; step < 150; step++) {
      const [key, other] = [keys[draw.below(4)]!, keys[draw.below(4)]!];
      const model = models.get(key) ?? new ArrayCollection(type);
      if (draw.below(12) === 0) {
        store.delete(key);
        models.delete(key);
      } else if (draw.below(6) === 0 && model.size > 0 && key !== other) {
        store.copy(key, other, ++revision);
        models.set(other, model.draft());
      } else {
        store.edit(key, type, ++revision, (draft) => {
          for (let i = 0; i < 50; i++) changeBoth(draft, model, draw, draw.below(3) > 0);
          return true;
        });
        models.set(key, model);
      }
      if (draw.below(4) === 0) store.tidy();
      if (step % 10 !== 0) continue;
      const snapshot = draw.below(2) === 0 ? store.snapshot() : undefined;
      for (const each of keys)
        compare(store.get(each)?.collection, models.get(each) ?? new ArrayCollection(type), draw);
      snapshot?.close();
    }
    for (const key of keys) store.delete(key);
    for (let i = 0; i < 30; i++) store.tidy();
    assert.ok(store.stats().allocatedBytes < 2.5 * 2 ** 20, `${store.stats().allocatedBytes} bytes are left`);
  }
});

test('values that replace a large collection use its memory', () => {
  const store = new Store({ maxBytes: 24 * 2 ** 20 });
  store.edit(utf8('large'), sortedSet, 1, (draft) => {
    for (let i = 0; i < 200_000; i++) draft.put(item(utf8(`member ${i}`), noBytes, i));
    return true;
  });
  let max = 0;
  for (let i = 0; i < 100_000; i++) {
    store.set(utf8(`key ${i}`), new Uint8Array(200), { revision: i + 2 });
    max = Math.max(max, store.stats().allocatedBytes);
  }
  assert.equal(store.get(utf8('large')), undefined, 'it was evicted at once');
  assert.ok(max < 1.5 * 24 * 2 ** 20, `${max} bytes`);
});

test('collections stay whole when the keys of two groups are exchanged, and disappear with their group', () => {
  const store = new Store({ groupOf: (bytes, at) => (bytes[at] === 0x62 ? 1 : 0) });
  fill(store, 1_000);
  const content = (key: string): readonly string[] => contentOf(store.get(utf8(key))?.collection);
  const before = content('large 3');
  store.exchange([0, 1], (key) => (key[0] === 0x62 ? key.subarray(1) : Buffer.concat([utf8('b'), key])));
  assert.deepEqual(content('blarge 3'), before);
  assert.deepEqual(content('large 3'), []);
  store.deleteGroup(1);
  assert.equal(store.stats().liveBytes, 0);
});

test('a collection takes the place of an expired entry that was not removed yet', () => {
  const store = new Store();
  const key = utf8('key');
  store.set(key, utf8('value'), { revision: 1, expiresAtMs: 10 });
  store.advance(10, 0);
  store.edit(key, hash, 2, (draft) => draft.put(item(utf8('a'), utf8('b'))));
  assert.equal(store.stats().entries, 1);
  store.expire(key, { revision: 3, expiresAtMs: 20 });
  store.advance(20, 0);
  store.edit(key, list, 4, (draft) => draft.insert(0, utf8('x')) ?? true);
  assert.equal(store.stats().entries, 1);
  assert.equal(store.get(key)?.collection?.type, list);
  assert.equal(store.get(key)?.expiresAtMs, 0);
});

test('removing many items at once has the same result as removing one after the other', () => {
  const draw = new Draw(7, 100_000);
  for (const type of Object.values(CollectionType)) {
    const items = Array.from({ length: 3_000 }, () => draw.item(type));
    const [first, second] = [new Store({ maxBytes: 1e9 }), new Store({ maxBytes: 1e9 })];
    const removals: ((draft: CollectionDraft) => void)[][] = [
      [(draft) => draft.removeAt(500, 1_000), (draft) => removeSingly(draft, range(500, 1_500))],
      [(draft) => draft.removeAt(0, 300), (draft) => removeSingly(draft, range(0, 300))],
      [
        (draft) => finish(draft.removingEach(every(draft.size, 3))),
        (draft) => removeSingly(draft, every(draft.size, 3)),
      ],
      [(draft) => draft.removeAt(100, draft.size - 100), (draft) => removeSingly(draft, range(100, draft.size))],
    ];
    for (const store of [first, second])
      store.edit(utf8('key'), type, 1, (draft) => {
        for (const one of items)
          if (type === list) draft.insert(draft.size, one.value);
          else draft.put(one);
        return true;
      });
    for (const [at, [many, single]] of removals.entries()) {
      first.edit(utf8('key'), type, at + 2, (draft) => many!(draft) ?? true);
      second.edit(utf8('key'), type, at + 2, (draft) => single!(draft) ?? true);
      assert.equal(first.stateHash(), second.stateHash());
      const [one, other] = [first, second].map((store) => store.get(utf8('key'))!.collection!);
      assert.deepEqual(one!.range(0, one!.size), other!.range(0, other!.size));
      // Both trees of a sorted set have lost the same members.
      if (type !== list) for (const { member } of items) assert.deepEqual(one!.find(member), other!.find(member));
    }
  }
});

function range(from: number, to: number): readonly number[] {
  return Array.from({ length: to - from }, (_, at) => from + at);
}

function removeSingly(draft: CollectionDraft, ranks: readonly number[]): void {
  for (const rank of [...ranks].reverse()) draft.removeAt(rank, 1);
}

test('adding many elements to a list at once has the same result as adding one after the other', () => {
  const [first, second] = [new Store({ maxBytes: 1e9 }), new Store({ maxBytes: 1e9 })];
  const draw = new Draw(11, 100_000);
  for (const [at, [rank, count]] of [
    [0, 300],
    [300, 3_000],
    [0, 1_000],
    [17, 2_000],
    [40, 20],
  ].entries() as Iterable<[number, [number, number]]>) {
    const elements = Array.from({ length: count }, () => draw.value());
    first.edit(utf8('key'), list, at + 1, (draft) => draft.insertAll(rank, elements) ?? true);
    second.edit(utf8('key'), list, at + 1, (draft) => {
      for (const [i, element] of elements.entries()) draft.insert(rank + i, element);
      return true;
    });
    assert.equal(first.stateHash(), second.stateHash());
    const [one, other] = [first, second].map((store) => store.get(utf8('key'))!.collection!);
    assert.deepEqual(one!.range(0, one!.size), other!.range(0, other!.size));
  }
});
