import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { heapGrowth } from '#testing';
import { Stream } from './stream.ts';
import { StreamTable } from './stream-table.ts';

const make = (id: number): Stream<unknown> => new Stream(id, 0, 0);

test('the table has the streams that were added and not deleted, in the order of their ids', async () => {
  const steps = fc.array(fc.record({ skipped: fc.integer({ min: 0, max: 40 }), deleted: fc.nat(200) }), {
    maxLength: 100,
  });
  await fc.assert(
    fc.property(steps, (all) => {
      const table = new StreamTable<unknown>();
      const expected = new Map<number, Stream<unknown>>();
      let id = -1;
      for (const { skipped, deleted } of all) {
        id += 2 + skipped * 2;
        const stream = make(id);
        table.add(stream);
        expected.set(id, stream);
        const old = [...expected.values()][deleted];
        if (old) {
          table.delete(old);
          table.delete(old);
          expected.delete(old.id);
          assert.equal(table.get(old.id), undefined);
        }
        assert.equal(table.size, expected.size);
        for (const one of expected.values()) assert.equal(table.get(one.id), one);
      }
      assert.deepEqual(table.all(), [...expected.values()]);
      assert.deepEqual(table.clear(), [...expected.values()]);
      assert.equal(table.size, 0);
    }),
  );
});

test('a minor garbage collection deletes closed streams', async () => {
  const table = new StreamTable<unknown>();
  const open: Stream<unknown>[] = [];
  let id = 1;
  const growth = await heapGrowth(() => {
    const stream = make(id);
    id += 2;
    stream.owner = new Array<number>(5_000).fill(0);
    table.add(stream);
    open.push(stream);
    if (open.length > 2) table.delete(open.shift()!);
  });
  assert.ok(growth < 1_000_000, `200 streams of 40 kB left ${growth} bytes`);
});
