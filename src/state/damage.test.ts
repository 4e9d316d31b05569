import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, fromUtf8, noBytes, utf8 } from '#base';
import {
  atomically,
  type Command,
  CommandType,
  encodeLogEntry,
  ItemsOperationType,
  keyIn,
  librariesKey,
  ReplyType,
  type TransactionWrite,
  UpdateType,
} from '#protocol';
import { earlierForm } from './test/earlier-form.ts';
import { cut, Machine, set } from './test/state-machine.ts';

const put = (key: Uint8Array, value: string): Command => ({ ...(set('', value) as Command & { type: 1 }), key });
const swap: Command = { type: CommandType.swap, databases: [0, 1], checksKeys: true };

function watched(): { readonly machine: Machine; readonly warnings: string[]; textAt(key: Uint8Array): unknown } {
  const machine = new Machine(8 * 1_048_576);
  const warnings: string[] = [];
  machine.inner.onWarning = (message) => void warnings.push(message);
  return { machine, warnings, textAt: (key) => fromUtf8(machine.inner.read(key)?.value ?? noBytes) };
}

test('a command with a score that is not a number is left out of its entry, and the others are applied', () => {
  const range = { by: 'score', min: { value: 1.5, isOpen: false }, max: undefined } as const;
  const operation = {
    type: ItemsOperationType.cut,
    range,
    most: 9,
    isReverse: false,
    isOutside: false,
    isReturned: false,
  };
  const update = {
    type: UpdateType.items,
    collection: CollectionType.sortedSet,
    operation,
    event: 'zrem',
    replaces: false,
  } as const;
  const commands = [set('before', '1'), { type: CommandType.update, key: utf8('z'), update }, set('after', '2')];
  const data = Buffer.from(encodeLogEntry({ stampMs: 1, commands }));
  data.writeDoubleBE(Number.NaN, data.indexOf(Buffer.from('3ff8000000000000', 'hex')));
  const { machine, warnings } = watched();
  machine.inner.apply({ index: 7, data });
  assert.deepEqual([machine.get('before'), machine.get('after')], ['1', '2']);
  assert.match(
    warnings.join(),
    /^skipped a write of the key "z" in database 0 in log entry 7: a score is not a number/,
  );
});

test('a snapshot with a key above the limit opens to the same state, and the key is reported', async () => {
  for (const bytes of [65_537, 2_097_152]) {
    const { machine } = watched();
    const to = new Uint8Array(bytes).fill(0x6b);
    machine.apply(set('a', '1'), {
      type: CommandType.update,
      key: utf8('a'),
      update: { type: UpdateType.move, to, isCareful: false },
    });
    const { machine: other, warnings, textAt } = watched();
    await other.inner.restore(cut(machine.bytes(), 100_000));
    assert.equal(other.inner.stateHash(), machine.inner.stateHash());
    assert.equal(textAt(to), '1');
    assert.match(warnings.join(), new RegExp(`^the key "\\*" \\(${bytes} bytes\\) in database 0 exceeds the limit`));
  }
});

test('a swap is refused if a key would be too long, or would get into another database', () => {
  for (const key of [
    new Uint8Array(65_529),
    ...[keyIn(1, utf8('x')), keyIn(2, utf8('x')), librariesKey].map((one) => keyIn(1, one)),
  ]) {
    const { machine } = watched();
    machine.one(put(key, '1'));
    const before = machine.inner.store.stateHash();
    assert.deepEqual(machine.one(swap), { type: ReplyType.preconditionFailed, revision: 0, value: key });
    assert.equal(machine.inner.store.stateHash(), before);
    assert.equal(machine.one({ ...swap, databases: [1, 2] }).type, ReplyType.ok);
  }
  const { machine } = watched();
  machine.one(put(new Uint8Array(65_528), '1'));
  assert.equal(machine.one(swap).type, ReplyType.ok);
});

test('after an unchecked swap has given one key to two entries, the log and a snapshot both keep the older one', async () => {
  const key = keyIn(2, utf8('x'));
  const writes = [put(key, 'older'), put(keyIn(1, key), 'newer'), set('other', '1')];
  const replayed = watched();
  replayed.machine.apply(...writes, earlierForm(swap));
  // As version 0.2.0, which does not repair its store.
  const { machine: damaged } = watched();
  damaged.inner.store.deleteDuplicates = () => {};
  damaged.apply(...writes, earlierForm(swap));
  assert.equal(damaged.inner.keyCount, 3);
  const restored = watched();
  await restored.machine.inner.restore(cut(damaged.bytes()));
  for (const { machine, warnings, textAt } of [replayed, restored]) {
    assert.deepEqual([machine.inner.keyCount, textAt(key), textAt(keyIn(1, utf8('other')))], [2, 'older', '1']);
    assert.match(warnings.join(), /^skipped the entry with revision 2 of the key "x" in database 2/);
  }
  assert.equal(restored.machine.inner.stateHash(), replayed.machine.inner.stateHash());
});

test('no key of a client changes the meaning of a transaction, except in the earlier form', () => {
  const marker = (...rest: number[]): Uint8Array => Uint8Array.of(0xff, 0xfe, 0x64, 0x62, 0xfe, 0xff, ...rest);
  const { machine, textAt } = watched();
  const receipts: unknown[] = [];
  machine.inner.onReceipt = (content) => void receipts.push(content);
  machine.apply(put(marker(1, 9), 'kept'), put(marker(2), 'kept'), put(marker(3), 'kept'));
  const writes = [set('a', '1') as TransactionWrite];
  for (const atomic of [
    atomically,
    { mayExceed: true, receipts: [] },
    { mayExceed: false, receipts: [Uint8Array.of(9)] },
  ]) {
    const command: Command = { type: CommandType.transaction, checks: [], writes, atomic };
    assert.equal(machine.one(command).type, ReplyType.ok);
    assert.equal(machine.one(earlierForm(command)).type, ReplyType.preconditionFailed);
  }
  const checks = [{ key: marker(1, 8), condition: { type: 1, revision: 0 } }] as const;
  machine.one({ type: CommandType.transaction, checks, writes, atomic: atomically });
  assert.deepEqual(receipts, [Uint8Array.of(9)]);
  assert.equal(textAt(marker(2)), 'kept');
});
