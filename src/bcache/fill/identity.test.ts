import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { ArgumentError } from '#base';
import { local } from '../test/local.ts';
import { serializeArguments } from './identity.ts';

test('functions with the same name have separate keys, and two with the same source need the option key', async () => {
  const { cache } = await local<string>();
  const users = { find: async (id: number) => `user ${id}` };
  const orders = { find: async (id: number) => `order ${id}` };
  assert.equal(await cache.wrap(users.find)(1), 'user 1');
  assert.equal(await cache.wrap(orders.find)(1), 'order 1');
  assert.equal(await cache.wrap(users.find)(1), 'user 1');
  const reader = (table: string) =>
    async function read(id: number): Promise<string> {
      return `${table} ${id}`;
    };
  assert.equal(await cache.wrap(reader('users'))(1), 'users 1');
  const other = reader('orders');
  assert.throws(() => cache.wrap(other), { name: 'TypeError', message: /requires the name option for 'read'/ });
  assert.equal(await cache.wrap(other, { name: '', key: (id) => `orders:${id}` })(1), 'orders 1');
  assert.equal(await cache.namespace<string>('orders').wrap(other)(1), 'orders 1');
});

test('different arguments have different keys', async () => {
  class Point {
    readonly x: number;
    constructor(x: number) {
      this.x = x;
    }
  }
  const different: readonly (readonly unknown[])[] = [
    [],
    [null],
    [undefined, 1],
    [Number.NaN],
    [0],
    [-0],
    ['0'],
    [0n],
    [false],
    [[0]],
    [{ 0: 0 }],
    [new Set([1])],
    [new Set([1, 2])],
    [new Map([[1, 2]])],
    [new Map([[1, new Set([2])]])],
    [new Date(1)],
    [1],
    [/a/],
    [/a/g],
    [new Uint8Array([1])],
    [new Int8Array([1])],
    [Buffer.from([1])],
    [new Point(1)],
    [{ x: 1 }],
    [new URL('http://127.0.0.1/a')],
    ['http://127.0.0.1/a'],
    [Number.POSITIVE_INFINITY],
    [1, 2],
    ['1,2'],
    ['x'.repeat(2_000)],
    [`${'x'.repeat(2_000)}y`],
  ];
  assert.equal(new Set(different.map((args) => serializeArguments('f', args))).size, different.length);
  await fc.assert(
    fc.property(fc.array(fc.jsonValue()), (args) => {
      fc.pre(!JSON.stringify(args).includes('-0') && JSON.stringify(args).length < 1_000);
      assert.deepEqual(
        JSON.parse(serializeArguments('f', args).replaceAll('-0', '0')),
        JSON.parse(JSON.stringify(args)),
      );
    }),
  );
});

test('an argument without a unique text is refused, and the error says where it is', () => {
  class Secret {
    readonly #x = 1;
    get x(): number {
      return this.#x;
    }
  }
  const circle: unknown[] = [];
  circle.push(circle);
  for (const argument of [() => 1, Symbol('s'), new Secret(), { deep: [new WeakMap()] }, Promise.resolve(), circle])
    assert.throws(
      () => serializeArguments('find', [1, argument]),
      (error) =>
        error instanceof ArgumentError && /key options for 'find': argument 2 is or contains/.test(error.message),
    );
});

test('calls that mean the same have one key, so delete finds the result', async () => {
  const { cache } = await local<string>();
  const find = cache.wrap(async (page: { size: number; from: number }, order?: string) => `${page.from} ${order}`, {
    name: 'find',
  });
  await find({ size: 10, from: 20 }, undefined);
  assert.equal(find.delete({ from: 20, size: 10 }), true);
  assert.equal(serializeArguments('f', [undefined]), serializeArguments('f', []));
  assert.notEqual(serializeArguments('f', [undefined, 1]), serializeArguments('f', [1]));
  await cache.close();
});

class Account {
  readonly kind = 'account';
  readonly #id: number;
  constructor(id: number) {
    this.#id = id;
  }
  get id(): number {
    return this.#id;
  }
}

class Money {
  readonly amount = 5;
  readonly currency = 'EUR';
  toJSON(): number {
    return this.amount;
  }
}

test('an argument with data that its key would not contain is refused', () => {
  const extra = { limit: 1 };
  const hidden: Readonly<Record<string, unknown>> = {
    'a symbol key': { where: { age: { [Symbol.for('gt')]: 30 } } },
    'a symbol key in a map': new Map([['a', { [Symbol('b')]: 1 }]]),
    'a property that is not enumerable': Object.defineProperty({ a: 1 }, 'b', { value: 2 }),
    'an inherited property': Object.assign(Object.create(extra), { a: 1 }),
    'a private field': new Account(1),
    'a private field of a parent': new (class Child extends Account {})(1),
    'a field that toJSON omits': new Money(),
    'an error': Object.assign(new Error('a'), { code: 1 }),
    'a native object': Object.assign(new WeakMap(), extra),
    'an array with a property': Object.assign([1], extra),
    'an array with a symbol key': Object.assign([1], { [Symbol('a')]: 1 }),
    'an array with holes': new Array(2),
    'a subclass of Array': new (class Path extends Array {})(),
    'a map with a property': Object.assign(new Map(), extra),
    'a date with a property': Object.assign(new Date(0), extra),
    'bytes with a property': Object.assign(Buffer.from('a'), extra),
    'a used regular expression': Object.assign(/a/g, { lastIndex: 1 }),
  };
  for (const [name, argument] of Object.entries(hidden))
    assert.throws(
      () => serializeArguments('find', [argument]),
      /wrap requires the name and key options for 'find': argument 1/,
      name,
    );
});

test('a second class with the same name is refused', () => {
  const filter = (): object =>
    new (class Filter {
      readonly age = 30;
    })();
  const classes = new Map();
  assert.equal(serializeArguments('find', [filter()], classes), '[Filter{"age":30}]');
  assert.throws(
    () => serializeArguments('find', [filter()], classes),
    /a class whose name 'Filter' is already used by a different class/,
  );
});

test('arguments that show all their data keep their keys', () => {
  const args = [new URL('http://a/'), Buffer.from('a'), new Float64Array([Number.NaN]).subarray(1), /a/g, new Date(1)];
  assert.equal(serializeArguments('f', args), '[URL("http://a/"),Buffer(YQ==),Float64Array(),RegExp(/a/g),Date(1)]');
  assert.equal(serializeArguments('f', runInNewContext('[{ a: [1] }]')), '[Object{"a":[1]}]');
});
