import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';
import { UnreadableValue } from '../core/record/entry.ts';
import { closeAll, local, pair } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';
import { copyModes } from './copy.ts';
import { decodeValue } from './decode.ts';
import { encodeValue } from './encode.ts';

class Money {
  readonly cents: bigint;
  constructor(cents: bigint) {
    this.cents = cents;
  }
  isFree(): boolean {
    return this.cents === 0n;
  }
}

/** It keeps its data, and hands it out without a copy. */
class Basket {
  readonly items: unknown[];
  constructor(items: unknown[]) {
    this.items = items;
  }
  add(item: unknown): void {
    this.items.push(item);
  }
}

class ZonedDate extends Date {}

const silent = { debug() {}, info() {}, warn() {}, error() {} };

const classes = {
  Money: {
    type: Money,
    encode: (money: Money) => money.cents,
    decode: (cents: bigint) => new Money(cents),
    immutable: true,
  },
  Basket: { type: Basket, encode: (basket: Basket) => basket.items, decode: (items: unknown[]) => new Basket(items) },
  ZonedDate: { type: ZonedDate, encode: (date: Date) => date.getTime(), decode: (ms: number) => new ZonedDate(ms) },
};

const zoned = fc
  .tuple(
    fc.bigInt(-(10n ** 19n), 10n ** 19n),
    fc.constantFrom('UTC', 'Europe/Oslo', '+05:30'),
    fc.constantFrom('iso8601', 'gregory'),
  )
  .map((fields) => new Temporal.ZonedDateTime(...fields));
const conversions = ['toInstant', 'toPlainDate', 'toPlainTime', 'toPlainDateTime'] as const;
const { value: anyValue } = fc.letrec((tie) => ({
  value: fc.oneof(
    { depthSize: 'small', maxDepth: 3 },
    fc.oneof(
      fc.string(),
      fc.date({ noInvalidDate: true }),
      zoned,
      fc.tuple(zoned, fc.constantFrom(...conversions)).map(([time, conversion]) => time[conversion]()),
      zoned.map((time) => [time.toPlainDate().toPlainYearMonth(), time.toPlainDate().toPlainMonthDay()]),
      fc.array(fc.nat(2_000), { maxLength: 10 }).map((fields) => new Temporal.Duration(...fields)),
      fc.array(fc.float()).map((numbers) => new Float16Array(numbers.filter((number) => !Number.isNaN(number)))),
      fc.bigInt().map((cents) => new Money(cents)),
      fc.nat().map((ms) => new ZonedDate(ms)),
    ),
    fc.array(tie('value'), { maxLength: 3 }).map((items) => new Basket(items)),
    fc.dictionary(fc.string(), tie('value'), { maxKeys: 3 }),
    tie('value').map((item) => [item, new Map([[1, item]]), Object.assign(Object.create(null), { item })]),
    tie('value').map((detail) => Object.assign(new RangeError('no row'), { code: 'P2025', detail })),
    tie('value').map((item) => new AggregateError([item, new SuppressedError(1, item, 'both')], 'all')),
  ),
}));

/** `deepEqual` sees neither the data of a Temporal value nor all fields of an error. */
function describe(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (value instanceof Map || ArrayBuffer.isView(value)) return [prototype, describe([...(value as Map<1, 1>)])];
  if (value instanceof Temporal.Duration) return [prototype, String(value), value.milliseconds, value.nanoseconds];
  if (value instanceof Date || Reflect.has(value, 'equals')) return [prototype, JSON.stringify(value)];
  const names = Object.getOwnPropertyNames(value).sort();
  return [prototype, Object.keys(value), names.map((name) => [name, describe(Reflect.get(value, name))])];
}

for (const copy of copyModes)
  test(`every kind of value returns intact from a peer, a store and a saved file (${copy})`, async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'classes-'));
    const values = await fc.sample(anyValue, { seed: 1, numRuns: 150 });
    const [store, hub, file] = [new MapStore(), new MemoryHub(), join(directory.path, 'saved')];
    const options = { copy, classes };
    const writer = await createCache({ ...options, store, bus: hub.bus('writer') });
    const peer = await createCache({ ...options, bus: hub.bus('peer') });
    for (const [key, value] of values.entries()) writer.set(`${key}`, value, { ttl: '1h', grace: '1h' });
    await writer.flush({ peers: true });
    await peer.save(file);
    const newcomer = await createCache({ ...options, bus: hub.bus('newcomer') });
    const [restarted, loaded] = [await createCache({ ...options, store }), await createCache(options)];
    await Promise.all([newcomer.ready(), loaded.load(file)]);
    const caches = [writer, peer, newcomer, restarted, loaded];
    for (const cache of caches)
      for (const [key, value] of values.entries()) {
        assert.deepEqual(describe(await cache.async.get(`${key}`)), describe(value));
        assert.equal(Math.round(cache.ttl(`${key}`)! / 3_600_000), 1);
      }
    await closeAll(caches);
  });

test('readers share Temporal values and immutable instances, but nothing of a mutable instance', async () => {
  const { cache } = await local<{ basket?: Basket }>({ classes });
  cache.set('shared', { at: Temporal.Now.instant(), price: new Money(5n) } as object);
  const [first, second] = [Object.values(cache.get('shared')!), Object.values(cache.get('shared')!)];
  assert.deepEqual(
    first.map((instance, i) => instance === second[i]),
    [true, true],
  );
  const basket = new Basket([{ count: 1 }]);
  cache.set('own', { basket, items: basket.items } as object);
  basket.add('by the writer');
  cache.get('own')!.basket!.add('by a reader');
  Object.assign(cache.get('own')!.basket!.items[0]!, { count: 2 });
  assert.deepEqual(cache.get('own'), { basket: new Basket([{ count: 1 }]), items: [{ count: 1 }] });
  await cache.update('own', (row) => {
    row!.basket!.add('by an update');
    return row;
  });
  assert.equal(cache.get('own')!.basket!.items.length, 2);
});

test('a node without the class has a miss instead of the older value, and reports the class', async () => {
  const hub = new MemoryHub();
  const [a, b] = [await createCache({ classes, bus: hub.bus('a') }), await createCache({ bus: hub.bus('b') })];
  const reported = new Promise<Error>((resolve) => b.on('error', resolve));
  await a.set('k', 'older').flush({ peers: true });
  await a.set('k', new Money(1n)).set('other', 1).flush({ peers: true });
  assert.deepEqual([...b.keys()], ['other']);
  assert.match((await reported).message, /does not have "Money"/);
  await closeAll([a, b]);
});

test('an update fails on a node that cannot decode the value, until the value is gone', async () => {
  const [hub, store] = [new MemoryHub(), new MapStore()];
  const a = await createCache<unknown>({ bus: hub.bus('a'), store, classes });
  const b = await createCache<unknown>({ bus: hub.bus('b'), store, logger: silent });
  const keys = ['set', 'deleted', 'tagged'];
  for (const key of keys) a.set(key, new Money(5n), { tags: [key] });
  await a.flush({ peers: true });
  const restarted = await createCache<unknown>({ store });
  for (const cache of [b, restarted])
    for (const key of keys)
      await assert.rejects(
        cache.update(key, () => 'lost'),
        { code: 'unreadable' },
      );
  a.set('set', 1).delete('deleted');
  a.invalidateTags('tagged');
  await a.flush({ peers: true });
  assert.deepEqual(await Promise.all(keys.map((key) => b.update(key, (old) => old ?? 0))), [1, 0, 0]);
  await closeAll([a, b, restarted]);
});

test('an instance counts with its own fields or its declared size, but not with what all instances share', async () => {
  const palette = new Uint8Array(1_000_000);
  class Image {
    readonly palette = palette;
    readonly rows = [new Uint8Array(10_000)];
    readonly self = this;
  }
  const bytesOfTen = async (size?: () => number): Promise<number[]> => {
    const image = { type: Image, encode: () => 0, decode: () => new Image(), ...(size && { size }) };
    const caches = await pair<Image>({ classes: { image } });
    try {
      for (let i = 0; i < 10; i++) caches[0].set(`k${i}`, new Image());
      await caches[0].flush({ peers: true });
      return caches.map((cache) => cache.stats().bytes);
    } finally {
      await closeAll(caches);
    }
  };
  for (const bytes of await bytesOfTen()) assert.ok(bytes > 80_000 && bytes < 110_000, `${bytes} bytes`);
  for (const bytes of await bytesOfTen(() => 50_000)) assert.ok(Math.abs(bytes - 500_000) < 1_000, `${bytes} bytes`);
  await assert.rejects(
    bytesOfTen(() => Number.NaN),
    /the size function of the class .image. has failed/,
  );
});

test('a type of a later version is unreadable, and the encoding of the present ones is fixed', () => {
  for (const bytes of [
    [2, 99],
    [2, 20, 99, 0],
  ])
    assert.throws(() => decodeValue(Uint8Array.from(bytes)), UnreadableValue);
  const error = Object.assign(new Error('m'), { stack: 's', code: 7 });
  const value = [Object.create(null), new Float16Array([1]), error, new Temporal.Instant(5n), new Temporal.Duration(1)];
  assert.equal(
    Buffer.from(encodeValue(value)).toString('hex'),
    '020c050e8000140c02003c1909054572726f7209016d09017303010904636f646502040718091054656d706f72616c2e496e7374616e7407010518091154656d706f72616c2e4475726174696f6e0c0a0401040004000400040004000400040004000400',
  );
});

test('a value that would change is rejected', async () => {
  const { cache } = await local({ classes: { ...classes, Money: { ...classes.Money, decode: () => ({}) } } });
  const circular = new Basket([]);
  circular.add(circular);
  for (const [value, message] of [
    [{ id: (JSON as unknown as { rawJSON(text: string): object }).rawJSON('1') }, /at .id is a result of JSON.rawJSON/],
    [{ price: { [Symbol('gt')]: 5 } }, /at .price is an object that has only symbols/],
    [new Error('x', { cause: { retry() {} } }), /at .cause.retry is a function/],
    [new (class Gift extends Basket {})([]), /instance of Gift/],
    [circular, /more than 500 levels/],
    [new Money(1n), /decode function of the class "Money" has failed/],
  ] as const)
    assert.throws(() => cache.set('k', value), message);
});

test("an error's field that cannot be cached is undefined, and the rest of the value is intact", async () => {
  const { cache } = await local({ classes });
  // Above 128 objects, references are looked up in a map.
  for (const earlier of [0, 124, 140])
    for (const wrap of [(items: unknown[]) => items, (items: unknown[]) => new Basket(items)]) {
      const [before, inside] = [Array.from({ length: earlier }, () => ({})), { id: 1 }];
      const request = [inside, wrap([{}, {}, {}, () => {}])];
      const error = Object.assign(new Error('x'), { request, code: 'E', before });
      const stored = cache.set('k', [before, error, inside, inside]).get('k') as unknown[];
      assert.deepEqual({ ...stored[1]! }, { request: undefined, code: 'E', before });
      assert.deepEqual(stored.slice(2), [inside, inside]);
      assert.equal(stored[2], stored[3]);
    }
});

test('an invalid class is rejected by its name', async () => {
  const { Money: money } = classes;
  for (const [option, message] of [
    [[money], /classes must be an object/],
    [{ M: { ...money, decode: undefined } }, /classes\["M"\] requires/],
    [{ M: { ...money, frozen: true } }, /no option "frozen"/],
    [{ M: { ...money, immutable: 'no' } }, /immutable must be a boolean/],
    [{ M: money, N: money }, /already supports .*"N"/],
    [{ M: { ...money, type: Object } }, /already supports/],
  ] as const)
    await assert.rejects(createCache({ classes: option as never }), message);
});

test('a Temporal.Duration without years or months is a duration', async () => {
  const [cache, peer] = await pair<number>({ deletionDelay: Temporal.Duration.from('PT2M') });
  const ttl = Temporal.Duration.from({ weeks: 1, days: 1, hours: 24 });
  cache.set('set', 1, ttl).set('option', 1, { ttl }).set('touch', 1).touch('touch', ttl);
  cache.increment('increment', 1, ttl);
  await Promise.all([cache.getOrSet('fill', () => 1, ttl), cache.update('update', () => 1, ttl)]);
  await cache.wrap(() => 1, { name: 'wrap', ttl })();
  assert.deepEqual(
    Array.from(cache.keys(), (key) => Math.round(cache.ttl(key)! / 86_400_000)),
    Array(7).fill(9),
  );
  assert.throws(() => cache.set('k', 1, Temporal.Duration.from('P1M')), /ttl must have no years or months.*P1M/);
  await closeAll([cache, peer]);
});

test('a Temporal value keeps its grace period on a peer', async () => {
  const caches = await pair<Temporal.Instant>();
  await caches[0].set('k', new Temporal.Instant(1n), { ttl: '1h', grace: '2h' }).flush({ peers: true });
  assert.equal(caches[1]['driver'].replica.store.recordOf(caches[1]['space'], 'k')?.graceMs, 7_200_000);
  await closeAll(caches);
});

test("an instance's data has its own references, also late in a large value", async () => {
  const { cache } = await local({ classes });
  const rows = Array.from({ length: 140 }, (_, id) => ({ id }));
  const value = [rows, new Basket([rows[139], rows[139]]), rows[139]];
  assert.deepEqual(cache.set('k', value).get('k'), value);
});
