import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ByteReader, BytesError, ByteWriter, CollectionType, utf8 } from '#base';
import { seedCount } from '#testing';
import { checkCommand } from './check-command.ts';
import { atomically, type Command, CommandType, ConditionType, ReplyType, type TransactionCommand } from './command.ts';
import { DcacheError } from './errors.ts';
import { ExpireOnly, ExpiryType } from './expiry.ts';
import { ItemsOperationType } from './items-update.ts';
import { latestLevel, levelOf } from './levels.ts';
import { maxLimits } from './limits.ts';
import { decodeLogEntry, encodeLogEntry } from './log-entry.ts';
import { atomicOf } from './marker-checks.ts';
import { readReply, writeReply } from './reply-codec.ts';
import { anyItemsUpdate, record } from './test/items-update.ts';
import { type Update, UpdateType } from './update.ts';

const bytes = fc.uint8Array({ maxLength: 40 });
const number = fc.maxSafeNat();
const ttlMs = fc.nat(Number.MAX_SAFE_INTEGER - 1);
const condition = fc.option(record({ type: fc.constantFrom(...Object.values(ConditionType)), revision: number }), {
  nil: undefined,
});
const stamp = { session: number, sequence: number, lowestUnanswered: number };
const session = fc.option(fc.oneof(record(stamp), record({ ...stamp, after: fc.integer({ min: 1 }) })), {
  nil: undefined,
});
const half = fc.uint8Array({ minLength: 16, maxLength: 16 });
const idempotency = fc.option(record({ key: half, fingerprint: half }), { nil: undefined });
/** Without the bits that only collections have. */
const flags = fc.nat(0xffffffff).map((any) => (any & ~0xe00) >>> 0);
const set = record({
  type: fc.constant(CommandType.set),
  key: bytes,
  value: bytes,
  ttlMs,
  flags,
  condition,
  session,
  idempotency,
});
const entries = fc.array(record({ key: bytes, value: bytes, ttlMs, flags, condition }), {
  maxLength: 4,
});
const expiry = record({ type: fc.constantFrom(...Object.values(ExpiryType)), ms: number });
const update: fc.Arbitrary<Update> = fc.oneof(
  record({ type: fc.constant(UpdateType.add), amount: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), expiry }),
  record({ type: fc.constant(UpdateType.append), bytes, maxBytes: number }),
  record({ type: fc.constant(UpdateType.setRange), offset: number, bytes, maxBytes: number }),
  record({ type: fc.constant(UpdateType.replace), value: bytes, flags, expiry }),
  record({ type: fc.constant(UpdateType.expire), expiry, only: fc.constantFrom(...Object.values(ExpireOnly)) }),
  record({ type: fc.constant(UpdateType.move), to: bytes, isCareful: fc.boolean() }),
  record({
    type: fc.constant(UpdateType.move),
    to: bytes,
    isCareful: fc.boolean(),
    keeps: fc.constant(true as const),
  }),
  anyItemsUpdate,
);
const none = fc.constant(undefined);
const updateCommand = record({
  type: fc.constant(CommandType.update),
  key: bytes,
  update,
  condition,
  session,
  idempotency,
});
const bareUpdate = record({
  type: fc.constant(CommandType.update),
  key: bytes,
  update,
  condition,
  session: none,
  idempotency: none,
});
const bareSet = set.map((one) => ({ ...one, session: undefined, idempotency: undefined }));
const someCondition = record({ type: fc.constantFrom(...Object.values(ConditionType)), revision: number });
const command: fc.Arbitrary<Command> = fc.oneof(
  set,
  record({ type: fc.constant(CommandType.delete), key: bytes, condition, session, idempotency }),
  record({ type: fc.constant(CommandType.touch), keys: fc.array(bytes, { maxLength: 4 }) }),
  record({
    type: fc.constant(CommandType.touch),
    keys: fc.array(bytes, { maxLength: 4 }),
    missedBytes: fc.maxSafeInteger(),
  }),
  record({ type: fc.constant(CommandType.openSession), ttlMs: number }),
  record({ type: fc.constant(CommandType.closeSession), id: number }),
  record({ type: fc.constant(CommandType.setMany), sets: entries, session }),
  record({ type: fc.constant(CommandType.load), entries, session }),
  record({ type: fc.constant(CommandType.clear), session }),
  updateCommand,
  fc.tuple(updateCommand, number).map(([one, newTtlMs]) => ({ ...one, newTtlMs })),
  record({ type: fc.constant(CommandType.flush), database: fc.nat(15), session }),
  record({
    type: fc.constant(CommandType.swap),
    databases: fc.tuple(fc.nat(15), fc.nat(15)),
    checksKeys: fc.constantFrom(true as const, undefined),
    session,
  }),
  record({ type: fc.constant(CommandType.seal), isSealed: fc.boolean() }),
  record({ type: fc.constant(CommandType.raise), level: fc.nat(latestLevel) }),
  record({ type: fc.constant(CommandType.prepare), key: bytes, update: anyItemsUpdate }),
  record({
    type: fc.constant(CommandType.transaction),
    atomic: fc.option(record({ mayExceed: fc.boolean(), receipts: fc.array(bytes, { maxLength: 2 }) }), {
      nil: undefined,
    }),
    checks: fc.array(record({ key: bytes, condition: someCondition }), { maxLength: 3 }),
    writes: fc.array(fc.oneof(bareSet, bareUpdate), { maxLength: 3 }),
    session,
  }),
  record({ type: fc.constant(CommandType.configure), maxBytes: number, eviction: fc.constantFrom('sieve', 'none') }),
  record({
    type: fc.constant(CommandType.configure),
    maxBytes: number,
    eviction: fc.constant('volatile'),
    only: fc.constantFrom('maxBytes' as const, 'eviction' as const),
  }),
);

test('an entry survives encoding and decoding', async () => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 8 }), number, (commands, stampMs) => {
      assert.deepEqual(decodeLogEntry(encodeLogEntry({ stampMs, commands })), { stampMs, commands });
    }),
  );
});

/** Values that commands can compute, and that a field may not take. */
const boundaries = [
  Number.NaN,
  Number.POSITIVE_INFINITY,
  -1,
  0,
  0.5,
  3,
  5,
  16,
  99,
  256,
  2 ** 32,
  2 ** 52,
  2 ** 53,
  2 ** 63,
];

/** Copies of a value in which one number, name or array of bytes is replaced by a boundary value. */
function* variantsOf(value: unknown): Generator<unknown> {
  if (typeof value === 'number') yield* boundaries.flatMap((one) => [one, -one]);
  else if (typeof value === 'bigint') yield* [2n ** 63n, -(2n ** 63n), -(2n ** 63n) - 1n, 10n ** 30n];
  else if (typeof value === 'string') yield* ['', 'random', 'other'];
  else if (value instanceof Uint8Array) yield* [new Uint8Array(), new Uint8Array(17)];
  else if (Array.isArray(value)) {
    for (const [at, one] of value.entries())
      for (const variant of variantsOf(one)) yield value.map((other, place) => (place === at ? variant : other));
  } else if (value && typeof value === 'object')
    for (const [name, one] of Object.entries(value))
      for (const variant of variantsOf(one)) yield { ...value, [name]: variant };
}

test('whatever a field contains, a command that passes the check can be decoded', async () => {
  const counts = { accepted: 0, refused: 0 };
  await fc.assert(
    fc.property(command, (valid) => {
      for (const variant of variantsOf(valid) as Iterable<Command>) {
        try {
          checkCommand(variant, maxLimits);
        } catch (error) {
          assert.ok(error instanceof DcacheError);
          counts.refused++;
          continue;
        }
        counts.accepted++;
        const bytes = encodeLogEntry({ stampMs: 1, commands: [variant] }, 0);
        assert.deepEqual(encodeLogEntry(decodeLogEntry(bytes)), bytes);
      }
    }),
    { numRuns: seedCount(600), seed: 1, endOnFailure: true },
  );
  assert.ok(counts.accepted > 1_000 && counts.refused > 1_000);
});

test('the encodings of an atomic transaction and of a checked swap never change, and their forms of version 0.2.0 can be read', () => {
  const atomic = { mayExceed: true, receipts: [Uint8Array.of(9)] };
  const commands: Command[] = [
    { type: CommandType.transaction, checks: [], writes: [], atomic },
    { type: CommandType.transaction, checks: [], writes: [], atomic: atomically },
    { type: CommandType.swap, databases: [0, 1], checksKeys: true },
  ];
  const hexOf = (one: Command): string =>
    Buffer.from(encodeLogEntry({ stampMs: 0, commands: [one] }).subarray(13)).toString('hex');
  assert.deepEqual(commands.map(hexOf), ['0b08000001010109', '0b0800000000', '0d080001']);
  const head = encodeLogEntry({ stampMs: 0, commands: [commands[0]!] }).subarray(0, 13);
  const [marked, plain, swap] = [
    '0b000208fffe6462feff0109010007fffe6462feff03010000',
    '0b000107fffe6462feff02010000',
    '0d000001',
  ].map((hex) => decodeLogEntry(new Uint8Array([...head, ...Buffer.from(hex, 'hex')])).commands[0]!);
  assert.deepEqual(atomicOf(plain as TransactionCommand), atomically);
  assert.deepEqual([swap!.type, 'checksKeys' in swap! && Boolean(swap.checksKeys)], [CommandType.swap, false]);
  assert.deepEqual(atomicOf(marked as TransactionCommand), atomic);
});

test('the encoding of a set with a condition and a session never changes', () => {
  const entry = encodeLogEntry({
    stampMs: 0x0102,
    commands: [
      {
        type: CommandType.set,
        key: new Uint8Array([0x6b]),
        value: new Uint8Array([0x76, 0x77]),
        ttlMs: 300,
        flags: 1,
        condition: { type: ConditionType.revision, revision: 7 },
        session: { session: 9, sequence: 2, lowestUnanswered: 1 },
      },
    ],
  });
  assert.equal(
    Buffer.from(entry).toString('hex'),
    ['01', '01', '0000', '0000000000000102', '01', '01', '03', '0307', '090201', '016b', '027677', 'ac02', '01'].join(
      '',
    ),
  );
});

test('the encoding of a stamp that names an earlier write never changes, and needs the stamp', () => {
  const commands = [{ type: CommandType.clear, session: { session: 1, sequence: 3, lowestUnanswered: 1, after: 2 } }];
  const entry = Buffer.from(encodeLogEntry({ stampMs: 0, commands }));
  assert.equal(entry.toString('hex', 13), '092201030102');
  assert.throws(() => decodeLogEntry(Buffer.concat([entry.subarray(0, 13), Buffer.from('0920', 'hex')])), /bits 32/);
});

test('the encoding of a delete with an idempotency key never changes', () => {
  const idempotency = { key: new Uint8Array(16).fill(0xaa), fingerprint: new Uint8Array(16).fill(0xbb) };
  const entry = encodeLogEntry({
    stampMs: 1,
    commands: [{ type: CommandType.delete, key: utf8('k'), idempotency }],
  });
  assert.equal(
    Buffer.from(entry.subarray(12)).toString('hex'),
    ['01', '02', '04', 'aa'.repeat(16), 'bb'.repeat(16), '016b'].join(''),
  );
});

test('the encoding of a multi-set, of a clear and of a reply with a count never changes', () => {
  const entry = encodeLogEntry({
    stampMs: 1,
    commands: [
      {
        type: CommandType.setMany,
        sets: [
          { key: utf8('a'), value: utf8('1'), ttlMs: 0, flags: 0 },
          {
            key: utf8('b'),
            value: utf8('2'),
            ttlMs: 300,
            flags: 1,
            condition: { type: ConditionType.absent, revision: 0 },
          },
        ],
        session: { session: 9, sequence: 2, lowestUnanswered: 1 },
      },
      { type: CommandType.clear },
    ],
  });
  assert.equal(
    Buffer.from(entry.subarray(12)).toString('hex'),
    ['02', '07', '02', '090201', '02', '00', '0161', '0131', '00', '00'].join('') +
      ['01', '0100', '0162', '0132', 'ac02', '01', '09', '00'].join(''),
  );
  const writer = new ByteWriter();
  writeReply(writer, { type: ReplyType.preconditionFailed, revision: 7, count: 3 });
  writeReply(writer, { type: ReplyType.ok, revision: 8 });
  const bytes = writer.finish();
  assert.equal(Buffer.from(bytes).toString('hex'), '830703' + '0108');
  const reader = new ByteReader(bytes);
  assert.deepEqual(readReply(reader), { type: ReplyType.preconditionFailed, revision: 7, count: 3 });
  assert.deepEqual(readReply(reader), { type: ReplyType.ok, revision: 8 });
});

test('the encoding of an update, of a transaction and of their replies never changes', () => {
  const entry = encodeLogEntry({
    stampMs: 1,
    commands: [
      { type: CommandType.update, key: utf8('n'), update: { type: 1, amount: -5n, expiry: { type: 2, ms: 300 } } },
      {
        type: CommandType.transaction,
        checks: [{ key: utf8('a'), condition: { type: ConditionType.revision, revision: 7 } }],
        writes: [{ type: CommandType.delete, key: utf8('b') }],
      },
    ],
  });
  assert.equal(
    Buffer.from(entry.subarray(12)).toString('hex'),
    ['02', '0a00', '016e', '01', '022d35', '02ac02', '0b00', '01', '0161', '0307', '01', '0200', '0162'].join(''),
  );
  const writer = new ByteWriter();
  const result = { type: ReplyType.ok, revision: 9, count: 3, value: utf8('x') };
  writeReply(writer, result);
  writeReply(writer, { type: ReplyType.ok, revision: 9, results: [result] });
  const replies = writer.finish();
  assert.equal(Buffer.from(replies).toString('hex'), 'c109030178' + '210901' + 'c109030178');
  const reader = new ByteReader(replies);
  assert.deepEqual(readReply(reader), result);
  assert.deepEqual(readReply(reader).results, [result]);
});

test('an unknown format, entry type, command or bit causes an error and is not skipped', () => {
  const good = encodeLogEntry({ stampMs: 1, commands: [{ type: CommandType.touch, keys: [] }] });
  for (const [at, value] of [
    [0, 2],
    [1, 9],
    [13, 99],
    [14, 4],
    [14, 8],
    [2, 1],
    [3, 1],
  ] as const) {
    const bad = good.slice();
    bad[at] = value;
    assert.throws(() => decodeLogEntry(bad), BytesError, `byte ${at}`);
  }
});

const extensible: readonly CommandType[] = [
  CommandType.touch,
  CommandType.transaction,
  CommandType.swap,
  CommandType.update,
  CommandType.configure,
];

test('a stamp or condition on a command that does not support it causes an error', () => {
  const entry = { key: utf8('k'), value: utf8('v'), ttlMs: 0, flags: 0 };
  const emptied = {
    type: UpdateType.items,
    collection: CollectionType.list,
    operation: { type: ItemsOperationType.drop, element: utf8('e'), most: 1, isReverse: false },
    event: 'lrem',
    replaces: false,
  } as const;
  const bare: readonly (readonly [Command, allowed: number])[] = [
    [{ type: CommandType.set, ...entry }, 7],
    [{ type: CommandType.delete, key: utf8('k') }, 7],
    [{ type: CommandType.touch, keys: [utf8('k')] }, 0],
    [{ type: CommandType.openSession, ttlMs: 1 }, 0],
    [{ type: CommandType.closeSession, id: 1 }, 0],
    [{ type: CommandType.configure, maxBytes: 1, eviction: 'sieve' }, 0],
    [{ type: CommandType.setMany, sets: [entry] }, 2],
    [{ type: CommandType.load, entries: [entry] }, 2],
    [{ type: CommandType.clear }, 2],
    [{ type: CommandType.update, key: utf8('k'), update: { type: 2, bytes: utf8('v'), maxBytes: 9 } }, 7],
    [{ type: CommandType.transaction, checks: [], writes: [] }, 2],
    [{ type: CommandType.flush, database: 1 }, 2],
    [{ type: CommandType.swap, databases: [0, 15] }, 2],
    [{ type: CommandType.renew }, 0],
    [{ type: CommandType.salvage }, 0],
    [{ type: CommandType.raise, level: 7 }, 0],
    [{ type: CommandType.seal, isSealed: true }, 0],
    [{ type: CommandType.prepare, key: utf8('k'), update: emptied }, 0],
  ];
  assert.equal(bare.length, Object.keys(CommandType).length);
  const heads = [
    [1, [3, 7]],
    [2, [9, 2, 1]],
    [4, new Array<number>(32).fill(5)],
    [8, []],
    [128, []],
  ] as const;
  for (const [command, allowed] of bare)
    for (const [bit, head] of heads) {
      const entryBytes = encodeLogEntry({ stampMs: 1, commands: [command] });
      const bytes = Uint8Array.from([...entryBytes.subarray(0, 14), bit, ...head, ...entryBytes.subarray(15)]);
      // The test of their encodings covers the extension of these.
      if (bit === 8 && extensible.includes(command.type)) continue;
      if ((allowed & bit) !== 0) assert.equal(decodeLogEntry(bytes).commands[0]!.type, command.type);
      else
        assert.throws(
          () => decodeLogEntry(bytes),
          /this version supports only the mask/,
          `type ${command.type}, bit ${bit}`,
        );
    }
});

test('any bytes give an entry or a BytesError, and a false count allocates no memory', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (tail) => {
      const entry = new Uint8Array([1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, ...tail]);
      try {
        decodeLogEntry(entry);
      } catch (error) {
        assert.ok(error instanceof BytesError, String(error));
      }
    }),
    { numRuns: 2000 },
  );
});

test('only a touch with misses needs members of version 0.9.0', () => {
  const levels = [undefined, -64].map((missedBytes) => levelOf({ type: CommandType.touch, keys: [], missedBytes }));
  assert.deepEqual(levels, [1, 12]);
});
