import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { createCache } from '../cache.ts';
import { resolveClasses } from './classes.ts';
import { createCopier } from './copy.ts';
import { maxDepth } from './tag.ts';

class Box {
  readonly content: unknown;
  constructor(content: unknown) {
    this.content = content;
  }
  open(): unknown {
    return this.content;
  }
}
class Sealed extends Box {}

const classes = resolveClasses({
  Box: { type: Box, encode: (box: Box) => box.content, decode: (content) => new Box(content) },
  Sealed: {
    type: Sealed,
    encode: (box: Box) => box.content,
    decode: (content) => new Sealed(content),
    immutable: true,
  },
});

const text = fc.oneof(
  fc.string({ maxLength: 200, size: 'max' }),
  fc.string({ unit: 'binary' }),
  fc.constantFrom('\ud800', 'é'.repeat(20), `${'x'.repeat(130)}€`),
);
const key = fc.oneof(
  fc.constantFrom('__proto__', 'constructor', '', '0', '07', '1000', '1234567890', 'é'),
  fc.string(),
);
const leaf = fc.oneof(
  text,
  fc.double(),
  fc.maxSafeInteger(),
  fc.constantFrom(undefined, null, true, false, -0, 127, 128, -128, -129, 2 ** 31),
  fc.bigInt(),
  fc.date(),
  fc.oneof(text, fc.double(), fc.bigInt(), fc.boolean()).map(Object),
  fc.constantFrom('a+', '/', '€').map((source) => new RegExp(source, 'gi')),
  fc.nat(200).map((length) => [Buffer.alloc(length, 1), new ArrayBuffer(length), new Float16Array(length)]),
  fc.nat(8).map((start) => [new DataView(new ArrayBuffer(8), start), new BigInt64Array(8).subarray(start)]),
  fc.bigInt(0n, 10n ** 18n).map((ns) => new Temporal.Instant(ns).toZonedDateTimeISO('Europe/Oslo')),
  fc.nat(140).map((columns) => Object.fromEntries(Array.from({ length: columns }, (_, i) => [`column${i}`, i / 2]))),
);
const { part } = fc.letrec((tie) => {
  const entries = fc.array(fc.tuple(key, tie('part')), { maxLength: 4 });
  return {
    part: fc.oneof(
      { depthSize: 'small', maxDepth: 3 },
      leaf,
      fc.sparseArray(tie('part'), { maxLength: 5 }),
      entries.map(Object.fromEntries),
      entries.map((pairs) => Object.setPrototypeOf(Object.fromEntries(pairs), null)),
      entries.map((pairs) => [new Map(pairs), new Set(pairs.flat())]),
      tie('part').map((item) => [new Box([item, item]), item, new Sealed(item), item]),
      tie('part').map((item) => Object.defineProperty({ [Symbol()]: 1 }, 'got', { get: () => item, enumerable: true })),
      tie('part').map((item) =>
        Object.assign(new TypeError('m', { cause: item }), { socket: [new Date(), item, test], item }),
      ),
      tie('part').map((item) => new AggregateError([item, new Error('inner')])),
    ),
  };
});
const value = fc.tuple(part, fc.boolean()).map(([item, isCircular]) => {
  if (!isCircular) return item;
  const root = { children: [] as unknown[] };
  root.children.push({ root, item }, [root.children]);
  return root;
});

/** Lists everything that a reader can observe, including which objects are frozen and which are identical. */
function describe(value: unknown, seen: unknown[] = []): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (seen.includes(value)) return { reference: seen.indexOf(value) };
  seen.push(value);
  const header = [Object.getPrototypeOf(value), Object.isFrozen(value)];
  if (ArrayBuffer.isView(value)) return [header, Buffer.from(value.buffer).toString('hex')];
  if (value instanceof ArrayBuffer) return [header, value.byteLength];
  if (value instanceof Map || value instanceof Set) return [header, describe([...value], seen)];
  if (value instanceof Date) return [header, value.getTime()];
  if ([RegExp, Number, String, BigInt, Boolean, Temporal.ZonedDateTime].some((type) => value instanceof type))
    return [header, String(value)];
  const describeProperty = (name: PropertyKey): unknown => {
    const { enumerable, value: item } = Object.getOwnPropertyDescriptor(value, name)!;
    return [name, enumerable, describe(item, seen)];
  };
  return [header, Reflect.ownKeys(value).map(describeProperty)];
}

for (const [seed, mode] of (['freeze', 'share', 'clone'] as const).entries())
  test(`the writer holds what a peer decodes, and both count the same size (${mode})`, async () => {
    const [writer, peer] = [createCopier(mode, undefined, classes), createCopier(mode, undefined, classes)];
    await fc.assert(
      fc.property(value, (original) => {
        const local = writer.prepare(original, false);
        const bytes = writer.encodeStored(local.value);
        const received = peer.decode(bytes);
        assert.deepEqual(describe(local.value), describe(received.value));
        assert.equal(local.cloneOnGet, received.cloneOnGet);
        assert.equal(local.encodedBytes, bytes.length);
        assert.deepEqual(peer.encodeStored(received.value), bytes);
        assert.deepEqual(writer.encode(original), bytes);
        // Names count until they have become common, so compare the sizes after that.
        for (let i = 0; i < 4; i++) peer.decode(writer.prepare(original, true).bytes);
        assert.equal(writer.prepare(local.value, false).size, peer.decode(bytes).size);
      }),
      { seed, numRuns: 150 },
    );
  });

test('rare property names count towards the size on the writer as on a peer', () => {
  const [writer, peer] = [createCopier('freeze'), createCopier('freeze')];
  const sizes = Array.from({ length: 6 }, () => {
    const { bytes, size } = writer.prepare({ 'user-1': 1, 7: 2, 'user-2': 3, 東京都千代田区: 4 }, true);
    assert.equal(size, peer.decode(bytes).size);
    return size;
  });
  assert.ok(sizes[3]! > sizes[4]! + 300);
});

test('a getter is read once, so a peer gets the value of the writer', () => {
  const copier = createCopier('freeze');
  let reads = 0;
  const { value, bytes } = copier.prepare(
    Object.defineProperty({}, 'n', { get: () => ++reads, enumerable: true }),
    true,
  );
  assert.deepEqual([value, copier.decode(bytes).value, reads], [{ n: 1 }, { n: 1 }, 1]);
});

test("with copy: 'none', the application's own objects are converted whenever they are encoded", () => {
  const copier = createCopier('none');
  const { value } = copier.prepare([new Box(1), new Error('failed')], false);
  const [box, error] = copier.decode(copier.encodeStored(value)).value as [unknown, Error];
  assert.deepEqual([box, error.message, error.stack], [{ content: 1 }, 'failed', (value as Error[])[1]!.stack]);
});

test('the deepest value that is accepted can be encoded and decoded', () => {
  const copier = createCopier('freeze', undefined, classes);
  for (const innermost of [[1], new Error('x'), Object(1), new Box(1)]) {
    let deep: unknown = innermost;
    for (let i = 0; i < maxDepth; i++) deep = [deep];
    copier.decode(copier.encodeStored(copier.prepare(deep, false).value));
    assert.throws(() => copier.prepare([deep], false), /more than 500 levels/);
  }
});

test('without peers, set rejects an instance whose copy cannot be encoded later', async () => {
  const encode = (box: Box): unknown => Object.assign(box, { wasEncoded: true }).content;
  await using cache = await createCache({
    classes: { Box: { type: Box, encode, decode: (content) => new Box(content), immutable: true } },
  });
  assert.throws(() => cache.set('k', [new Box(1)]), /not extensible/);
  assert.equal(cache.has('k'), false);
});

test('the copy of a value that is too large stops at the limit, so that it cannot exhaust the heap', async () => {
  let reads = 0;
  const body = 'x'.repeat(1_000);
  const rows = Array.from({ length: 1_000 }, () => ({
    get body() {
      reads++;
      return body;
    },
  }));
  await using cache = await createCache({
    maxBytes: 10_000,
    classes: { Box: { type: Box, encode: (box: Box) => box.content, decode: (content) => new Box(content) } },
  });
  for (const large of [rows, new Box(rows), Object.assign(new Error(), { stack: '', rows })]) {
    reads = 0;
    assert.throws(() => cache.set('k', large), { code: 'too-large', message: /'k' exceeds the limit of 10000 bytes/ });
    assert.equal(reads, 10);
  }
});

test('without peers, the size limit applies to the exact length of the encoding', async () => {
  const rows = [{ id: 300, name: 'Wrocław', at: new Date(0) }];
  const limit = 'k'.length + createCopier('freeze').encode(rows).length;
  await using cache = await createCache({ maxBytes: limit });
  cache.on('error', () => {}).set('k', rows);
  assert.throws(() => cache.set('k2', rows), { code: 'too-large' });
});
