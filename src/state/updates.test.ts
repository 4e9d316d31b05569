import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import {
  type Command,
  CommandType,
  ConditionType,
  ExpireOnly,
  type Expiry,
  ExpiryType,
  keepExpiry,
  ReplyType,
  type TransactionWrite,
  type Update,
  UpdateType,
} from '#protocol';
import type { Change } from './changes.ts';
import { Machine, set } from './test/state-machine.ts';

const never: Expiry = { type: ExpiryType.never, ms: 0 };
const after = (ms: number): Expiry => ({ type: ExpiryType.after, ms });
const update = (key: string, what: Update): Command & TransactionWrite => ({
  type: CommandType.update,
  key: utf8(key),
  update: what,
});
const add = (amount: bigint): Update => ({ type: UpdateType.add, amount, expiry: keepExpiry });

test('a counter starts at 0, keeps its time to live, and is limited to 64 bits', () => {
  const machine = new Machine();
  const count = (amount: bigint): string | number => {
    const { type, value, count } = machine.one(update('n', add(amount)));
    return value ? fromUtf8(value) : `${type} ${count ?? ''}`.trim();
  };
  assert.equal(count(5n), '5');
  machine.apply(update('n', { type: UpdateType.expire, expiry: after(1_000), only: ExpireOnly.always }));
  assert.equal(count(-7n), '-2');
  assert.equal(machine.inner.read(utf8('n'))?.expiresAtMs, machine.nowMs + 1_000);
  machine.apply(set('n', '9223372036854775806'));
  assert.equal(count(1n), '9223372036854775807');
  assert.equal(count(1n), `${ReplyType.notInteger} 1`, 'too large');
  for (const text of ['', ' 1', '01', '+1', '1.0', '-0', '9223372036854775808', 'a']) {
    machine.apply(set('n', text));
    assert.equal(count(1n), `${ReplyType.notInteger}`, text);
    assert.equal(machine.get('n'), text);
  }
});

test('a new counter gets the given time to live, and an existing one keeps its own', () => {
  const machine = new Machine();
  const hit = (): void => void machine.apply(update('n', { type: UpdateType.add, amount: 1n, expiry: after(60_000) }));
  hit();
  machine.nowMs += 59_000;
  hit();
  assert.equal(machine.get('n'), '2');
  machine.nowMs += 1_000;
  hit();
  assert.equal(machine.get('n'), '1');
});

test('text can grow at its end and from an offset, up to the size limit', () => {
  const machine = new Machine();
  const append = (text: string, maxBytes = 8) =>
    machine.one(update('t', { type: UpdateType.append, bytes: utf8(text), maxBytes }));
  const range = (offset: number, text: string) =>
    machine.one(update('t', { type: UpdateType.setRange, offset, bytes: utf8(text), maxBytes: 8 }));
  assert.equal(range(3, '').count, 0, 'nothing is written');
  assert.equal(machine.get('t'), undefined);
  assert.equal(append('').count, 0);
  assert.equal(machine.get('t'), '');
  assert.equal(append('ab').count, 2);
  assert.equal(append('cd').count, 4);
  assert.equal(range(5, 'f').count, 6);
  assert.equal(machine.get('t'), 'abcd\0f');
  assert.equal(range(1, 'X').count, 6);
  assert.equal(range(9, '').count, 6, 'nothing is written');
  assert.equal(append('ghi').type, ReplyType.tooLarge);
  assert.equal(range(8, 'x').type, ReplyType.tooLarge);
  assert.equal(machine.get('t'), 'aXcd\0f');
});

test('a value is replaced, and the reply contains the old one', () => {
  const machine = new Machine();
  const replace = (value: string, expiry = never) =>
    machine.one(update('k', { type: UpdateType.replace, value: utf8(value), flags: 0, expiry })).value;
  assert.equal(replace('1', after(1_000)), undefined);
  assert.deepEqual(replace('2', keepExpiry), utf8('1'));
  assert.equal(machine.inner.read(utf8('k'))?.expiresAtMs, machine.nowMs + 1_000);
  replace('3');
  assert.equal(machine.inner.read(utf8('k'))?.expiresAtMs, 0);
});

test('a time to live changes only if its condition is true, and one in the past removes the entry', () => {
  const machine = new Machine();
  const expire = (ms: number, only: ExpireOnly = ExpireOnly.always) =>
    machine.one(update('k', { type: UpdateType.expire, expiry: ms === 0 ? never : after(ms), only })).count;
  assert.equal(expire(5), 0, 'there is no such key');
  machine.apply(set('k', 'v'));
  const steps: readonly (readonly [ms: number, only: ExpireOnly, does: 0 | 1])[] = [
    [100, ExpireOnly.ifSome, 0],
    [100, ExpireOnly.ifLater, 0],
    [100, ExpireOnly.ifEarlier, 1],
    [100, ExpireOnly.ifNone, 0],
    [100, ExpireOnly.ifLater, 0],
    [200, ExpireOnly.ifLater, 1],
    [0, ExpireOnly.ifLater, 1],
    [300, ExpireOnly.ifNone, 1],
  ];
  for (const [ms, only, does] of steps) assert.equal(expire(ms, only), does, `${ms} ${only}`);
  assert.equal(machine.get('k'), 'v');
  machine.apply(
    update('k', { type: UpdateType.expire, expiry: { type: ExpiryType.at, ms: 5 }, only: ExpireOnly.always }),
  );
  assert.equal(machine.get('k'), undefined);
});

test('a transaction is applied completely or not at all, and returns a result for each write', () => {
  const machine = new Machine();
  const { revision } = machine.one(set('a', '1'));
  const transact = (checked: number) =>
    machine.one({
      type: CommandType.transaction,
      checks: [
        { key: utf8('b'), condition: { type: ConditionType.absent, revision: 0 } },
        { key: utf8('a'), condition: { type: ConditionType.revision, revision: checked } },
      ],
      writes: [update('a', add(1n)), update('t', add(1n)), { type: CommandType.delete, key: utf8('none') }],
    });
  const failed = transact(revision + 1);
  assert.deepEqual([failed.type, failed.count, failed.results], [ReplyType.preconditionFailed, 1, undefined]);
  assert.equal(machine.get('t'), undefined);
  const applied = transact(revision);
  assert.deepEqual(
    applied.results?.map(({ type }) => type),
    [ReplyType.ok, ReplyType.ok, ReplyType.notFound],
  );
  assert.deepEqual([machine.get('a'), machine.get('t')], ['2', '1']);
  assert.equal(transact(revision).type, ReplyType.preconditionFailed);
});

test('a retried update is applied once and gets the same reply, unless this is too large to store', () => {
  const machine = new Machine(10_000_000);
  const { revision: session } = machine.one({ type: CommandType.openSession, ttlMs: 60_000 });
  const stamp = (sequence: number) => ({ session, sequence, lowestUnanswered: 1 });
  const once: Command = { type: CommandType.update, key: utf8('n'), update: add(1n), session: stamp(1) };
  const first = machine.one(once);
  assert.deepEqual(machine.one(once), first);
  assert.equal(machine.get('n'), '1');
  machine.apply(set('k', 'x'.repeat(100_000)));
  const replace: Update = { type: UpdateType.replace, value: utf8('y'), flags: 0, expiry: never };
  const large: Command = { type: CommandType.update, key: utf8('k'), update: replace, session: stamp(2) };
  assert.equal(machine.one(large).value?.length, 100_000);
  assert.equal(machine.one(large).type, ReplyType.sessionExpired);
  assert.equal(machine.get('k'), 'y');
});

test('each change is reported with its place in the log, including expiry and eviction', () => {
  const machine = new Machine(1_048_576);
  const told: string[] = [];
  machine.inner.onChange = ({ index, place, kind, key }: Change) =>
    void told.push(`${index}.${place} ${kind} ${fromUtf8(key)}`);
  const apply = (index: number, ...commands: Command[]): void => void machine.applyAt(index, ...commands);
  apply(1, set('a', '1', { ttlMs: 100 }), set('b', '2'));
  apply(2, { type: CommandType.delete, key: utf8('b') }, { type: CommandType.delete, key: utf8('b') });
  machine.nowMs += 100;
  apply(3, update('c', add(1n)));
  apply(4, update('c', { type: UpdateType.expire, expiry: after(9), only: ExpireOnly.always }), {
    type: CommandType.clear,
  });
  assert.deepEqual(told, [
    ...['1.0 set a', '1.1 set b', '2.0 delete b', '3.0 expired a', '3.1 set c', '4.0 expire c', '4.1 clear '],
  ]);
  told.length = 0;
  for (let i = 0; i < 12; i++) apply(5 + i, set(`large${i}`, 'x'.repeat(100_000)));
  assert.ok(
    told.some((one) => one.includes('evicted large0')),
    told.join(),
  );
});

test('a snapshot has the earlier format until the log uses a feature that it lacks', () => {
  const machine = new Machine();
  machine.apply(set('a', '1'));
  assert.equal(machine.bytes()[8], 2);
  machine.apply(update('n', add(1n)));
  assert.equal(machine.bytes()[8], 3);
  assert.equal(machine.inner.level, 2);
});
