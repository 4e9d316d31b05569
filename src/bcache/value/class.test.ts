import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInNewContext, runInThisContext } from 'node:vm';
import { until } from '#testing';
import { type Codec, createCache, MemoryHub } from '../index.ts';
import { connected } from '../test/local.ts';

class Money {
  cents: number;
  constructor(cents: number) {
    this.cents = cents;
  }
  get euros(): number {
    return this.cents / 100;
  }
}
class Tags extends Set<string> {}
class Rows extends Array<object> {
  // Like the rows of a database driver, with a property that is not enumerable.
  static make(...rows: object[]): Rows {
    return Object.defineProperty(Rows.from(rows) as Rows, 'count', { value: rows.length });
  }
}

test('an instance that would lose its methods is refused, as is a subclass of Set or Map, and the error says where it is and what to do', async () => {
  const cache = await createCache();
  const refused: Readonly<Record<string, unknown>> = {
    Money: new Money(5),
    Tags: new Tags(['a']),
    Collection: new (class Collection extends Map<number, number> {})([[1, 2]]),
    Bytes: new (class Bytes extends Uint8Array {})(3),
    Stack: new (class Stack extends Array {
      top(): unknown {
        return this.at(-1);
      }
    })(),
    Day: new (class Day extends Date {
      get isSunday(): boolean {
        return this.getDay() === 0;
      }
    })(),
    'a class': Object.create({ inherited: () => 1 }, { own: { value: 1, enumerable: true } }),
  };
  for (const [name, value] of Object.entries(refused)) {
    const message = new RegExp(
      `at \\.list\\[0\\] is an instance of ${name === 'a class' ? 'Object' : name} .*classes option`,
    );
    assert.throws(() => cache.set('k', { list: [value] }), { code: 'not-cloneable', message }, name);
  }
  assert.equal(cache.has('k'), false);
  await cache.close();
});

test('plain data is allowed, whatever created it: rows of databases, fake dates of tests, parsed queries, GraphQL results', async () => {
  const cache = await createCache();
  class Entity {
    id = 1;
    name = 'Ada';
  }
  function RowDataPacket(this: { id: number }): void {
    this.id = 7;
  }
  Object.defineProperty(RowDataPacket.prototype, 'parse', { value: () => {}, enumerable: false });
  const row = new (RowDataPacket as unknown as new () => object)();
  const values: readonly (readonly [value: unknown, back: unknown])[] = [
    [new Entity(), { id: 1, name: 'Ada' }],
    [[row], [{ id: 7 }]],
    [Rows.make({ id: 1 }), [{ id: 1 }]],
    [new (class MockDate extends Date {})(5), new Date(5)],
    [Object.assign(Object.create(null), { a: 1 }), { __proto__: null, a: 1 }],
    [Object.freeze({ a: Object.freeze([1]) }), { a: [1] }],
    [new Proxy({ a: 1 }, {}), { a: 1 }],
    [Buffer.from('abc').subarray(1), Buffer.from('bc')],
  ];
  for (const [index, [value, back]] of values.entries())
    assert.deepStrictEqual(cache.set(`k${index}`, value).get(`k${index}`), back);
  await cache.close();
});

test('values from another realm, as in Jest, are returned as values of this one', async () => {
  const cache = await createCache<unknown>();
  const sources = [
    '{}',
    '[]',
    '({ a: { b: [1, {}] } })',
    'new Map([[1, { a: 1 }]])',
    'new Set([1, "a"])',
    'new Date(5)',
    '/x/gi',
    'new Uint8Array([1, 2])',
    'new Float64Array([1.5])',
    'new DataView(new ArrayBuffer(2))',
    'new Uint8Array([1, 2]).buffer',
    'Object(5)',
    'Object.create(null)',
  ];
  for (const source of sources) {
    const text = source === '{}' ? '({})' : source;
    const own: unknown = runInThisContext(text);
    assert.deepStrictEqual(cache.set('k', runInNewContext(text)).get('k'), own, text);
  }
  const error = cache.set('k', runInNewContext('new TypeError("wrong", { cause: 1 })')).get('k') as Error;
  assert.ok(error instanceof TypeError);
  assert.deepEqual([error.message, error.cause], ['wrong', 1]);
  assert.throws(() => cache.set('k', runInNewContext('new (class A { x = 1; m() {} })()')), /instance of A/);
  assert.throws(() => cache.set('k', runInNewContext('[Promise.resolve()]')), { code: 'not-cloneable' });
  await cache.close();
});

test("with copy: 'none', readers on this node get the instance itself", async () => {
  const cache = await createCache<Money>({ copy: 'none' });
  const money = new Money(250);
  assert.equal(cache.set('k', money).get('k'), money);
  await cache.close();
});

test('with a codec, all nodes return instances, and each reader has a copy', async () => {
  const codec: Codec = {
    encode: (value) => (value instanceof Money ? { $money: value.cents } : value),
    decode: (stored) => {
      const { $money: cents } = Object(stored) as { $money?: number };
      return cents === undefined ? stored : new Money(cents);
    },
  };
  const [a, b] = await connected<unknown>(['a', 'b'], { codec });
  a!.set('k', new Money(250)).set('text', 'x');
  assert.equal(a!.increment('n', 2), 2);
  await until('b has all', () => b!.stats().keys === 3);
  for (const cache of [a!, b!]) {
    const money = cache.get('k') as Money;
    assert.deepEqual([money instanceof Money, money.euros, cache.get('text'), cache.get('n')], [true, 2.5, 'x', 2]);
    money.cents = 0;
    assert.equal((cache.get('k') as Money).cents, 250);
  }
  assert.equal(((await b!.getOrSet('filled', () => new Money(100))) as Money).euros, 1);
  assert.equal(b!.touch('k', '1h'), true);
  assert.equal((b!.get('k') as Money).euros, 2.5);
  await Promise.all([a!.close(), b!.close()]);
  await assert.rejects(createCache({ codec: { encode: String } as never }), /codec must be an object with the methods/);
});

test('a value that the codec of a node cannot decode counts as missing there, replaces the old one, and is reported', async () => {
  const hub = new MemoryHub();
  const encode = (value: unknown): unknown => value;
  const refuse = (stored: unknown): unknown => {
    if (stored === 'new shape') throw new Error('an unknown shape');
    return stored;
  };
  const open = (id: string, decode: (stored: unknown) => unknown) =>
    createCache<unknown>({ bus: hub.bus(id), peerId: id, codec: { encode, decode } });
  const [a, b] = await Promise.all([open('a', (stored) => stored), open('b', refuse)]);
  const errors: string[] = [];
  b.on('error', (error) => errors.push(`${(error as { code?: string }).code} ${error.message}`));
  a.set('k', 'old shape').set('other', 1);
  await until('b has it', () => b.get('k') === 'old shape');
  a.set('k', 'new shape').set('last', 1);
  await until('b has the later values', () => b.has('last'));
  assert.deepEqual([b.get('k'), a.get('k'), b.get('other')], [undefined, 'new shape', 1]);
  assert.match(errors.join(), /^unreadable this node cannot decode the value of "k"/);
  // b coordinates some of these keys.
  for (let i = 0; i < 10; i++) assert.equal(await a.update(`u${i}`, () => 'new shape'), 'new shape');
  assert.equal(await b.getOrSet('k', () => 'own'), 'own');
  await Promise.all([a.close(), b.close()]);
});
