import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Collection, CollectionType, fromUtf8, item, SeededRandom, times, utf8 } from '#base';
import {
  type Command,
  CommandType,
  ExpireOnly,
  type Expiry,
  ExpiryType,
  type ItemsOperation,
  ItemsOperationType,
  levelOf,
  ReplyType,
  UpdateType,
} from '#protocol/commands';
import { cut, del, Machine } from '../test/state-machine.ts';
import { unlessExpired } from '../unless-expired.ts';

function change(key: string, operation: ItemsOperation): Command {
  const update = {
    type: UpdateType.items,
    collection: CollectionType.hash,
    event: 'hset',
    operation,
    replaces: false,
  } as const;
  return { type: CommandType.update, key: utf8(key), update };
}

const after = (ms: number): Expiry => ({ type: ms === 0 ? ExpiryType.never : ExpiryType.after, ms });
const putFor = (key: string, names: readonly string[], ttlMs: number, value = 'v'): Command =>
  change(key, {
    type: ItemsOperationType.putTimed,
    items: names.map((name) => item(utf8(name), utf8(value))),
    rules: 0,
    expiry: after(ttlMs),
  });
const expire = (key: string, names: readonly string[], ttlMs: number): Command =>
  change(key, {
    type: ItemsOperationType.expire,
    members: names.map(utf8),
    expiry: after(ttlMs),
    only: ExpireOnly.always,
    isReturned: false,
  });

/** The value and expiry time of each field, by its name. */
type Fields = Map<string, readonly [value: string, atMs: number]>;

function assertFields(hash: Collection | undefined, fields: Fields, nowMs: number): void {
  const live = new Map([...fields].filter(([, [, atMs]]) => atMs === 0 || atMs > nowMs));
  assert.equal(hash?.size, live.size || undefined);
  if (!hash) return;
  for (const items of [hash.range(0, hash.size), hash.range(hash.size - 1, hash.size, -1), hash.scan(0, 1e6).items])
    assert.deepEqual(
      new Map(
        items.map(({ member, value }): [string, unknown] => [
          fromUtf8(member),
          [fromUtf8(value), hash.expiryOf(member)],
        ]),
      ),
      live,
    );
  for (const name of fields.keys()) assert.equal(hash.has(utf8(name)), live.has(name));
}

for (const [form, names, maxCount] of [
  ['small', 12, 4],
  ['changing their form', 200, 80],
  ['larger than the work of one log entry', 4_000, 2_500],
] as const)
  test(`hashes with expiring fields follow a model, also after a snapshot and before the log removes fields: ${form}`, async () => {
    const random = new SeededRandom(names);
    const machine = new Machine(2 ** 30);
    let replica = new Machine(2 ** 30);
    const model = new Map<string, Fields>(['a', 'b'].map((key) => [key, new Map()]));
    const nameOf = (at: number): string => `f${at}`.repeat(at % 97 === 5 ? 300 : 1);
    for (let step = 0; step < (names > 1_000 ? 50 : 600); step++) {
      machine.nowMs += random.below(random.below(8) === 0 ? 100 : 6);
      const { nowMs } = machine;
      for (const fields of model.values())
        for (const [name, [, atMs]] of fields) if (atMs !== 0 && atMs <= nowMs) fields.delete(name);
      const [key, other] = random.below(2) === 0 ? ['a', 'b'] : ['b', 'a'];
      const fields = model.get(key)!;
      const some = times(1 + random.below(maxCount), () => nameOf(random.below(names)));
      const ttlMs = random.below(6) === 0 ? 0 : 1 + random.below(60);
      const atMs = ttlMs && nowMs + ttlMs;
      const kind = random.below(20);
      let command: Command;
      if (kind < 8) {
        command = putFor(key, some, ttlMs, `${step}`);
        for (const name of some) fields.set(name, [`${step}`, atMs]);
      } else if (kind < 15) {
        command = expire(key, some, ttlMs);
        for (const name of some) if (fields.has(name)) fields.set(name, [fields.get(name)![0], atMs]);
      } else if (kind < 18) {
        command = change(key, { type: ItemsOperationType.remove, members: some.map(utf8) });
        for (const name of some) fields.delete(name);
      } else {
        const update = { type: UpdateType.move, to: utf8(other), isCareful: false } as const;
        command = {
          type: CommandType.update,
          key: utf8(key),
          update: kind === 18 ? { ...update, keeps: true } : update,
        };
        if (fields.size > 0) model.set(other, new Map(fields));
        if (kind === 19) fields.clear();
      }
      replica.nowMs = nowMs;
      assert.deepEqual(replica.one(command), machine.one(command));
      assert.equal(replica.inner.stateHash(), machine.inner.stateHash());
      for (const [one, expected] of model)
        for (const timeMs of [nowMs, nowMs + 20])
          assertFields(unlessExpired(machine.inner.read(utf8(one)), () => timeMs)?.collection, expected, timeMs);
      if (step % 7 !== 0) continue;
      replica = new Machine();
      await replica.inner.restore(cut(machine.bytes()));
    }
    machine.apply(del('a'), del('b'));
    assert.deepEqual([machine.inner.sizeBytes, machine.inner.store.nextExpiryMs()], [0, undefined]);
  });

test('an expired field gives its hash a new revision, and the last one deletes it', () => {
  const machine = new Machine();
  const start = machine.nowMs;
  machine.apply(putFor('h', ['a'], 10), putFor('h', ['b'], 20));
  const changes: string[] = [];
  machine.inner.onChange = ({ kind, by, revision }) => void changes.push(`${by ?? kind} ${revision}`);
  for (const atMs of [start + 10, start + 20]) {
    assert.equal(machine.inner.store.nextExpiryMs(), atMs);
    machine.nowMs = atMs;
    machine.apply();
  }
  assert.deepEqual(changes, ['hexpired 3', 'hexpired 4', 'delete 4']);
});

test('a kept hash finds many expired fields in steps, while the log removes them', () => {
  const machine = new Machine(2 ** 30);
  machine.apply(putFor('h', ['kept'], 0), putFor('h', times(5_000, String), 10));
  machine.nowMs += 10;
  machine.apply();
  const kept = machine.inner.read(utf8('h'))!.collection!.keep();
  assert.equal(kept.hidden, 4_000);
  for (const _ of kept.findingHidden()) machine.apply();
  assert.equal(machine.inner.read(utf8('h'))!.collection!.hidden, 1_000);
  assert.deepEqual(
    kept.range(0, 9).map(({ member }) => fromUtf8(member)),
    ['kept'],
  );
  kept.release();
});

test('a full cache refuses new times, and takes changed ones', () => {
  const machine = new Machine(40_000, 'none');
  const names = times(100, (at) => `field ${at}`.padEnd(100));
  machine.apply(putFor('h', names, 0), expire('h', names.slice(0, 2), 100));
  const replies = machine.apply(expire('h', names, 100), expire('h', names.slice(0, 2), 200), expire('h', names, 0));
  assert.deepEqual(
    replies.map(({ type }) => type),
    [ReplyType.full, ReplyType.ok, ReplyType.ok],
  );
});

test('times of fields raise the level of the log', () => {
  const write = expire('h', ['a'], 1) as Extract<Command, { type: typeof CommandType.update }>;
  for (const command of [write, { type: CommandType.transaction, checks: [], writes: [write] }])
    assert.equal(levelOf(command), 8);
});
