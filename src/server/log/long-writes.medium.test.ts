import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, fromUtf8, item, utf8 } from '#base';
import {
  type Command,
  CommandType,
  ExpiryType,
  type ItemsOperation,
  ItemsOperationType,
  manyItems,
  type TransactionWrite,
  UpdateType,
} from '#protocol';
import { del, Machine, set } from '#state/testing';
import { HandClock } from '#testing';
import { LongWrites } from './long-writes.ts';
import { WriteBatcher } from './write-batcher.ts';

const members = CollectionType.set;
const change = (key: string, operation: ItemsOperation, replaces = false): Command => ({
  type: CommandType.update,
  key: utf8(key),
  update: { type: UpdateType.items, collection: members, operation, event: 'sadd', replaces },
});
const add = (key: string, ...names: string[]): Command =>
  change(key, { type: ItemsOperationType.put, items: names.map((name) => item(utf8(name))), rules: 0 });
const unite = (to: string, ...keys: string[]): Command => {
  const combining = { how: 'union', weights: [], aggregate: 'sum' } as const;
  return change(to, { type: ItemsOperationType.combine, keys: keys.map(utf8), combining }, true);
};

/** A leader whose log has one node. `log` has the types and keys of the commands in the order of the log. */
function leader(): {
  machine: Machine;
  log: string[];
  write: (command: Command) => Promise<number | undefined>;
} {
  const machine = new Machine(2 ** 26);
  const log: string[] = [];
  const after = (ms: number, run: () => void): (() => void) => {
    const timer = setTimeout(run, ms);
    return () => clearTimeout(timer);
  };
  const longWrites: LongWrites = new LongWrites({
    state: machine.inner,
    append: (command) => writeBatcher.append(command),
    logTimeMs: async () => machine.nowMs,
    announceBusy: () => log.push('busy'),
    holdBusy: () => () => {},
    defer: setImmediate,
    clock: { monotonicMs: () => performance.now(), after },
  });
  const writeBatcher: WriteBatcher = new WriteBatcher(
    async (data) => machine.inner.apply({ data }),
    { stamp: () => machine.nowMs },
    2 ** 30,
    {
      longWrites: { delay: (command) => longWrites.delay(command), conflict: () => undefined, beforeEntry() {} },
      // The last check before a command is in the log.
      near: {
        admit: (command) => {
          const key = 'key' in command ? fromUtf8(command.key) : 'several';
          log.push(command.type === CommandType.prepare ? `prepare ${key}` : key);
          return undefined;
        },
      },
    },
  );
  return { machine, log, write: async (command) => (await writeBatcher.append(command)).count };
}

test('an update of many items is prepared, and only writes of the same keys wait for it', async () => {
  const { machine, log, write } = leader();
  const names = Array.from({ length: 6_000 }, (_, at) => `member ${at}`);
  await write(add('large', ...names));
  await write(add('small', 'x'));
  log.length = 0;

  const united = write(unite('to', 'large', 'small'));
  const late = write(add('large', 'late'));
  const replaced = write(set('to', 'value'));
  await write(set('other', 'value'));
  assert.deepEqual(log, ['prepare to', 'other'], 'another key does not wait');
  assert.equal(await united, 6_001);
  assert.equal(await late, 1);
  await replaced;
  assert.deepEqual(log, ['prepare to', 'other', 'to', 'large', 'to']);
  assert.equal(machine.get('to'), 'value');

  log.length = 0;
  assert.equal(await write(unite('to', 'small')), 1);
  assert.deepEqual(log, ['to'], 'a small update is not prepared');
});

test('updates of many items are prepared one after the other, also those of a transaction', async () => {
  const { log, write } = leader();
  const names = Array.from({ length: 6_000 }, (_, at) => `member ${at}`);
  await write(add('a', ...names));
  log.length = 0;
  const counts = await Promise.all([
    write(unite('b', 'a')),
    write(unite('c', 'a')),
    write(unite('a', 'b', 'missing')),
    write(add('a', 'new')),
  ]);
  assert.deepEqual(counts, [6_000, 6_000, 6_000, 1]);
  assert.equal(log.filter((one) => one.startsWith('prepare')).length, 3);

  log.length = 0;
  const writes = [unite('d', 'a'), unite('e', 'a'), set('f', 'value')] as TransactionWrite[];
  await write({ type: CommandType.transaction, checks: [], writes });
  assert.deepEqual(log, ['prepare d', 'prepare e', 'several']);
});

test('a write of many small items is announced before it enters the log', async () => {
  const { log, write } = leader();
  await write(add('few', 'a', 'b'));
  await write(add('many', ...Array<string>(manyItems).fill('a')));
  assert.deepEqual([...log.slice(0, 3), ...log.slice(-2)], ['few', 'busy', 'prepare many', 'busy', 'many']);
});

test('the announcement is held while such a write is prepared', async () => {
  const clock = new HandClock();
  const { machine } = leader();
  let [holds, fail] = [0, (): void => {}];
  const longWrites = new LongWrites({
    state: machine.inner,
    append: () => new Promise((_, reject) => (fail = reject)),
    logTimeMs: async () => machine.nowMs,
    announceBusy: () => {},
    holdBusy: () => {
      holds++;
      return () => holds--;
    },
    defer: setImmediate,
    clock,
  });
  const delay = longWrites.delay(add('many', ...Array<string>(manyItems).fill('a')));
  assert.equal(holds, 1);
  fail();
  await delay;
  assert.equal(holds, 0);
});

test('an entry with many items is announced right before it is proposed, also if a script has computed it', async () => {
  const log: string[] = [];
  const { machine } = leader();
  const longWrites = new LongWrites({
    state: machine.inner,
    append: () => assert.fail('nothing is prepared'),
    logTimeMs: async () => machine.nowMs,
    announceBusy: () => log.push('busy'),
    holdBusy: () => assert.fail('nothing is prepared'),
    defer: setImmediate,
    clock: new HandClock(),
  });
  const propose = async (data: Uint8Array) => {
    log.push('entry');
    return machine.inner.apply({ data });
  };
  const time = { stamp: () => machine.nowMs };
  const writeBatcher = new WriteBatcher(propose, time, 2 ** 30, { longWrites });
  await writeBatcher.appendComputed(() => add('few', 'a'));
  await writeBatcher.appendComputed(() => add('many', ...Array<string>(manyItems).fill('a')));
  assert.deepEqual(log, ['entry', 'busy', 'entry']);
});

const names = Array.from({ length: 25_000 }, (_, at) => `member ${at}`);

test('a write that names many items is prepared, unless its transaction changes the key before', async () => {
  const { log, write } = leader();
  const added = write(add('a', ...names));
  await write(set('other', 'value'));
  assert.equal(await added, names.length);
  assert.deepEqual(log, ['prepare a', 'other', 'a']);

  log.length = 0;
  const writes = [del('a'), add('a', ...names), add('b', ...names)] as TransactionWrite[];
  await write({ type: CommandType.transaction, checks: [], writes });
  assert.deepEqual(
    log.filter((one) => one !== 'busy'),
    ['prepare b', 'several'],
  );
});

test('a TTL of many fields counts from the start of their preparation, unless it could end before that', async () => {
  const { machine, log, write } = leader();
  const items = names.map((name) => item(utf8(name)));
  const expiring = (key: string, ms: number): Command => {
    const operation = { type: ItemsOperationType.putTimed, items, rules: 0, expiry: { type: ExpiryType.after, ms } };
    const update = {
      type: UpdateType.items,
      collection: CollectionType.hash,
      operation,
      event: 'hset',
      replaces: false,
    };
    return { type: CommandType.update, key: utf8(key), update } as Command;
  };
  const startMs = machine.nowMs;
  const written = write(expiring('long', 60_000));
  machine.nowMs += 500;
  await written;
  assert.equal(machine.inner.read(utf8('long'))!.collection!.expiryOf(items[7]!.member), startMs + 60_000);
  await write(expiring('short', 1_000));
  assert.deepEqual(log, ['prepare long', 'long', 'short']);
});
