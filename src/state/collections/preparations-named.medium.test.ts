/** Preparations of updates that name many items. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, item, noBytes, SeededRandom, times, utf8 } from '#base';
import {
  atTime,
  type Command,
  CommandType,
  ExpireOnly,
  type Expiry,
  ExpiryType,
  type ItemsOperation,
  ItemsOperationType,
  type ItemsUpdate,
  keepExpiry,
  PutRule,
  UpdateType,
} from '#protocol';
import { seedCount } from '#testing';
import { del, Machine, set, start } from '../test/state-machine.ts';

const { hash, list, sortedSet, set: members } = CollectionType;
const { put, putTimed, remove, insert, expire } = ItemsOperationType;
const key = utf8('k');

const updateOf = (collection: CollectionType, operation: ItemsOperation, replaces = false): ItemsUpdate => ({
  type: UpdateType.items,
  collection,
  operation,
  event: 'hset',
  replaces,
});
const change = (update: ItemsUpdate): Command => ({ type: CommandType.update, key, update });

function randomUpdate(random: SeededRandom, type: CollectionType): ItemsUpdate {
  const pick = <const Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const names = times(pick([3, 100, 1_300]), () => utf8(`member ${random.below(2_000)}`));
  const items = names.map((name, at) =>
    item(name, type === hash ? utf8(`${at}`) : noBytes, type === sortedSet ? random.below(9) : 0),
  );
  const timeMs = (): number => start + pick([-5, 5, 15, 25, 1_000]);
  const expiry = pick<Expiry>([atTime(timeMs()), atTime(0), { type: ExpiryType.after, ms: 15 }]);
  const rules = pick([0, 0, PutRule.absent, PutRule.present]);
  const operations: ItemsOperation[] = [
    { type: put, items, rules: type === sortedSet ? pick([rules, PutRule.greater | PutRule.countsChanged]) : rules },
    { type: remove, members: names },
  ];
  if (type === list) operations.splice(0, 2, { type: insert, at: pick([0, -1, 40, -40]), elements: names });
  if (type === hash)
    operations.push(
      { type: putTimed, items, rules, expiry: pick([expiry, keepExpiry]) },
      { type: putTimed, rules: 0, expiry: undefined, items: items.map((one) => ({ ...one, score: timeMs() })) },
      { type: expire, members: names, expiry, only: pick(Object.values(ExpireOnly)), isReturned: pick([false, true]) },
    );
  return updateOf(type, pick(operations), random.below(6) === 0);
}

test('a prepared update has the same effect as another one, whatever has happened since', () => {
  for (let seed = 0; seed < seedCount(200); seed++) {
    const random = new SeededRandom(seed + 1);
    const pick = <const Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
    const [maxBytes, eviction] = [pick([2 ** 26, 2 ** 26, 150_000]), pick(['sieve', 'none'])];
    const [prepared, plain] = [new Machine(maxBytes, eviction), new Machine(maxBytes, eviction)];
    const { preparations } = prepared.inner;
    const both = (command: Command): void => assert.deepEqual(prepared.one(command), plain.one(command), `${seed}`);
    const type = pick([hash, hash, hash, list, sortedSet, members]);
    for (let round = 0; round < 4; round++) {
      const update = randomUpdate(random, type);
      prepared.one({ type: CommandType.prepare, key, update });
      plain.one({ type: CommandType.touch, keys: [] });
      for (let steps = pick([0, 1, 3, 99]); steps > 0; steps--) preparations.step();
      prepared.nowMs = plain.nowMs += pick([0, 0, 3, 10]);
      const other = set(`other ${round}`, 'x'.repeat(30_000));
      const between = [other, other, other, other, del('k'), change(randomUpdate(random, type))];
      both(pick<Command>([...between, { type: CommandType.clear }]));
      for (let steps = pick([0, 2, 99]); steps > 0; steps--) preparations.step();
      both(change(update));
      assert.equal(prepared.inner.stateHash(), plain.inner.stateHash(), `${seed}`);
    }
    assert.deepEqual(prepared.bytes(), plain.bytes(), `${seed}`);
  }
});

test('the items are written in steps, and the update uses the result', () => {
  const names = times(5_000, (at) => utf8(`member ${at}`));
  const items = names.map((name) => item(name));
  const expiry = atTime(start + 1_000);
  const machine = new Machine(2 ** 26);
  const { preparations } = machine.inner;
  const take = preparations.take.bind(preparations);
  let taken = 0;
  preparations.take = (...given) => {
    const result = take(...given);
    if (result) taken++;
    return result;
  };
  const updates = [
    updateOf(hash, { type: put, items, rules: 0 }),
    updateOf(hash, { type: expire, members: names, expiry, only: ExpireOnly.always, isReturned: false }),
    updateOf(hash, { type: putTimed, items, rules: 0, expiry }),
    updateOf(hash, { type: remove, members: names }),
    updateOf(list, { type: insert, at: -1, elements: names }),
    updateOf(members, { type: put, items, rules: 0 }, true),
  ];
  for (const update of updates) {
    machine.one({ type: CommandType.prepare, key, update });
    let steps = 0;
    while (preparations.step()) steps++;
    assert(steps >= 10, `${steps} steps`);
    machine.nowMs += 10;
    machine.one(change(update));
  }
  assert.equal(taken, updates.length);
});

test('a result is not used if a field has expired since, although the log has not removed it yet', () => {
  const field = item(utf8('field'), utf8('value'));
  const update = updateOf(hash, { type: put, items: [field], rules: PutRule.absent });
  const machine = new Machine(2 ** 26);
  machine.one(change(updateOf(hash, { type: put, items: [item(utf8('lasting'))], rules: 0 })));
  // One entry removes fewer keys than these, and no field before them.
  machine.apply(...times(3_000, (at) => set(`other ${at}`, '', { ttlMs: 5 })));
  machine.one(change(updateOf(hash, { type: putTimed, items: [field], rules: 0, expiry: atTime(start + 5) })));
  machine.one({ type: CommandType.prepare, key, update });
  while (machine.inner.preparations.step());
  machine.nowMs += 10;
  assert.equal(machine.one(change(update)).count, 1);
});

test('a prepared update that changes nothing removes the expired entry of its key, like another one', () => {
  const update = updateOf(members, { type: remove, members: [utf8('member')] });
  const hashes = [true, false].map((isPrepared) => {
    const machine = new Machine(2 ** 26);
    // Two entries remove fewer keys than these.
    machine.apply(...times(5_000, (at) => set(`other ${at}`, '', { ttlMs: 5 })), set('k', '', { ttlMs: 6 }));
    machine.nowMs += 10;
    machine.one(isPrepared ? { type: CommandType.prepare, key, update } : { type: CommandType.touch, keys: [] });
    machine.one(change(update));
    return machine.inner.stateHash();
  });
  assert.equal(hashes[0], hashes[1]);
});

test('results that no update has taken do not prevent further preparations', () => {
  const machine = new Machine(2 ** 26);
  for (let round = 0; round < 20; round++) {
    const update = updateOf(members, { type: put, items: [item(utf8(`${round}`))], rules: 0 });
    machine.one({ type: CommandType.prepare, key, update });
    assert(machine.inner.preparations.step(), `round ${round}`);
    while (machine.inner.preparations.step());
  }
});

test('an update that is sent again after a refusal takes its own result', () => {
  const update = updateOf(members, { type: put, items: [item(utf8('member'))], rules: 0 });
  const machine = new Machine(2 ** 26);
  const { preparations, store } = machine.inner;
  for (const before of [set('k', 'of another type'), del('k')]) {
    machine.apply(before, { type: CommandType.prepare, key, update });
    while (preparations.step());
  }
  assert.equal(preparations.take(store, key, update, machine.nowMs)?.collection?.size, 1);
});
