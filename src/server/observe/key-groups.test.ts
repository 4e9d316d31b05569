import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { keyIn } from '#protocol/commands';
import { groupKeys } from './key-groups.ts';

/** Returns its keys in the given order, and counts the keys that were read. */
function storeOf(rows: readonly (readonly [name: string, bytes: number, database?: number])[]) {
  const sizes = new Map(rows.map(([name, bytes, database = 0]) => [keyIn(database, utf8(name)), bytes]));
  const entries = [...sizes.keys()].map((key) => ({ key }));
  const store = {
    read: 0,
    stats: () => ({ entries: rows.length, liveBytes: rows.reduce((sum, [, bytes]) => sum + bytes, 0) }),
    sizeOf: (key: Uint8Array) => sizes.get(key)!,
    scanFrom(from: number, limit: number) {
      store.read = from + limit;
      return { entries: entries.slice(from, store.read), next: store.read < rows.length ? store.read : 0 };
    },
  };
  return store;
}

const many = Array.from({ length: 4_000 }, (_, id) =>
  id % 2 ? ([`bull:mail:${id}`, 30] as const) : ([`user:${id}:name`, 10] as const),
);

test('each key counts once, in its longest common prefix and its database', async () => {
  const store = storeOf([...many, ['bull:meta', 7], ['user:1:name', 500, 3], ['42', 5]]);
  const { groups, isSample } = await groupKeys(() => store);
  assert.equal(isSample, false);
  assert.deepEqual(
    groups.map((group) => Object.values(group).join()),
    ['0,bull:mail:,2000,60000', '0,user:,2000,20000', '3,user:,1,500', '0,bull:,1,7', '0,,1,5'],
  );
});

test('a sample is extrapolated, but a large key counts once, inside or outside of it', async () => {
  const large = ['report', 900_000] as const;
  for (const [rows, read] of [
    [[large, ...many], 1_000],
    [[...many, large], 4_500],
  ] as const) {
    const store = storeOf(rows);
    const { groups, isSample, unexplainedBytes } = await groupKeys(() => store, 1_000);
    assert.deepEqual([isSample, unexplainedBytes, store.read], [true, 0, read]);
    assert.deepEqual(groups[0], { database: 0, prefix: 'report', keys: 1, bytes: 900_000 });
    assert.ok(Math.abs(groups[1]!.keys - 2_000) < 10);
  }
});
