import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

const root = new URL('../../../', import.meta.url);
const manual = readFileSync(new URL('docs/bcache/reference.md', root), 'utf8');
const library = JSON.stringify(new URL('../index.ts', import.meta.url));
const recipe = /## Database rows[\s\S]*?```js\n([\s\S]*?)```/.exec(manual)![1]!.replace("'dcache/bcache'", library);

/** Runs checks after the recipe. The columns of pg come from its parsers, by the OID of their type. */
function run(checks: string): void {
  const input = `${recipe}
    import assert from 'node:assert/strict';
    import * as bson from 'bson';
    import { MemoryHub } from ${library};
    const column = (oid, text) => pg.types.getTypeParser(oid)(text);
    const instances = {
      price: new Decimal('12345678901234567890.123456789'),
      id: new bson.ObjectId(),
      amount: bson.Decimal128.fromString('1.10'),
      count: bson.Long.fromString('9007199254740993'),
      uuid: new bson.UUID(),
      binary: new bson.Binary(Buffer.from('abc')),
      period: column(1186, '1 year 2 mons -3 days 04:05:06.789'),
    };
    ${checks}
    console.log('done');`;
  assert.equal(
    execFileSync(process.execPath, ['--input-type=module'], { input, cwd: root, encoding: 'utf8' }),
    'done\n',
  );
}

test('with the recipe of the manual, rows of decimal.js, bson and pg return with their classes on each node', () =>
  run(`
    const row = {
      ...instances,
      zero: column(1186, '00:00:00'),
      periods: column(1187, '{"1 day"}'),
      bytes: column(17, 'abc'),
      at: column(1184, '2020-01-02 03:04:05+00'),
      json: column(3802, '{"a.b":[1,null],"_bsontype":"ObjectId"}'),
    };
    const hub = new MemoryHub();
    const first = await createCache({ classes, bus: hub.bus('a') });
    assert.deepEqual(await first.getOrSet('rows', () => [row]), [row]);
    const second = await createCache({ classes, bus: hub.bus('b') });
    await second.ready();
    for (const node of [first, second]) assert.deepEqual(node.get('rows'), [row]);`));

test('both remedies of the error work for each of these classes', () =>
  run(`
    const plain = await createCache();
    for (const value of Object.values(instances)) {
      const message = /; replace it with plain data, or add this class to the classes option; see "Database rows"/;
      assert.throws(() => plain.set('k', { value }), { code: 'not-cloneable', message });
      const data = JSON.parse(JSON.stringify(value));
      assert.deepEqual(plain.set('k', data).get('k'), data);
      assert.deepEqual(cache.set('k', value).get('k'), value);
    }`));

test('superjson works as a codec', () =>
  run(`
    const { default: superjson } = await import('superjson');
    const isApplicable = (value) => value instanceof Decimal;
    superjson.registerCustom({ isApplicable, serialize: String, deserialize: (text) => new Decimal(text) }, 'decimal');
    const withCodec = await createCache({ codec: { encode: superjson.serialize, decode: superjson.deserialize } });
    assert.deepEqual(withCodec.set('k', [instances.price]).get('k'), [instances.price]);`));
