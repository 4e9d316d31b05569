import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Collection, CollectionType, finish, item, utf8 } from '#base';
import { encodeRespReply, RespSet } from '#protocol/commands';
import { Store } from '#store';
import type { Entries, ReadCommand } from '../command/command.ts';
import { commands } from '../connection/table.ts';
import { encodeIfLarge } from './listing.ts';
import { combineCollections, combineInSteps, isLargeCombination, unweighted } from './set-algebra.ts';

/** The sets `a` with the numbers from 0 to 2999, and `b` with those from 1500 to 4499. */
function sets(): { readonly store: Store; readonly find: (key: string) => Collection } {
  const store = new Store({ maxBytes: 10_000_000 });
  for (const [key, from] of [
    ['a', 0],
    ['b', 1_500],
  ] as const)
    store.edit(utf8(key), CollectionType.set, 1, (draft) => {
      for (let i = from; i < from + 3_000; i++) draft.put(item(utf8(String(i))));
      return true;
    });
  return { store, find: (key) => store.get(utf8(key))!.collection! };
}

test('a key that is named thousands of times is read once, or the command is refused', () => {
  const { store } = sets();
  let reads = 0;
  const find = (key: Uint8Array): unknown => {
    reads++;
    return store.get(key);
  };
  const run = (...words: string[]): unknown =>
    (commands.get(words[0]!) as ReadCommand).run(words.map(utf8), { find } as Entries, 0);
  const keys = Array<string>(3_000).fill('b');
  assert.equal((run('sunion', 'a', ...keys) as RespSet).items.length, 4_500);
  assert.equal((run('sdiff', 'a', ...keys) as RespSet).items.length, 1_500);
  assert.equal(run('sintercard', '3001', 'a', ...keys), 1_500);
  assert.equal(run('zintercard', '3001', 'a', ...keys), 1_500);
  assert.equal(reads, 8);
  assert.throws(() => run('zunion', '3000', ...keys), /at most 16 times/);
});

test('sets that change meanwhile are combined as they were', async () => {
  for (const [how, count] of [
    ['union', 4_500],
    ['intersection', 1_500],
    ['difference', 1_500],
  ] as const) {
    const { store, find } = sets();
    const collections = [find('a'), find('b')];
    const work = {
      collections,
      *toSteps(found: readonly (Collection | undefined)[]) {
        return new RespSet((yield* combineCollections(found, unweighted(how))).map(({ member }) => member));
      },
    };
    assert.ok(isLargeCombination(work));
    const right = finish(work.toSteps(collections)) as RespSet;
    assert.equal(right.items.length, count);
    const kept = collections.map((one) => one.keep());
    const nextTurn = async (): Promise<void> => {
      for (const key of ['a', 'b']) store.delete(utf8(key));
    };
    const reply = await combineInSteps(work, kept, 2, nextTurn);
    assert.deepEqual(reply, right);
    assert.deepEqual(encodeRespReply(await encodeIfLarge(reply, 3, nextTurn), 3), encodeRespReply(right, 3));
  }
});
