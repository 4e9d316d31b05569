import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ByteReader, BytesError, ByteWriter, utf8 } from '#base';
import { checksBytes, readChecks, writeChecks } from './check-codec.ts';
import { atomically, type Check, CommandType, ConditionType } from './command.ts';
import { readCommand, writeCommand } from './command-codec.ts';

const absent = { type: ConditionType.absent, revision: 0 };

test('compact checks decode to the same, whatever their keys share', async () => {
  const key = fc.tuple(fc.nat(300), fc.string({ maxLength: 3 })).map(([same, rest]) => utf8('k'.repeat(same) + rest));
  const condition = fc.oneof(
    fc.constant(absent),
    fc.nat().map((revision) => ({ type: ConditionType.revision, revision })),
  );
  await fc.assert(
    fc.property(fc.array(fc.tuple(key, condition)), (pairs) => {
      const checks = pairs.map(([key, condition]): Check => ({ key: new Uint8Array(key), condition }));
      const writer = new ByteWriter();
      writeChecks(writer, checks, true);
      assert.ok(writer.length <= 2 * checksBytes(checks, true) + 1);
      assert.deepEqual(readChecks(new ByteReader(writer.finish()), true), checks);
    }),
  );
  assert.throws(() => readChecks(new ByteReader(Uint8Array.of(1, 1, 0, 1, 0)), true), BytesError);
});

test('many checks are compact, except in a transaction without the field atomic', () => {
  const checks = Array.from({ length: 2_000 }, (_, n) => ({ key: utf8(`bull:some-queue:${n}`), condition: absent }));
  const [compact, earlier] = [atomically, undefined].map((atomic) => {
    const writer = new ByteWriter();
    writeCommand(writer, { type: CommandType.transaction, checks, writes: [], atomic });
    const bytes = writer.finish();
    const read = readCommand(new ByteReader(bytes));
    assert.ok(read.type === CommandType.transaction);
    assert.deepEqual(
      read.checks.map(({ key }) => [...key]),
      checks.map(({ key }) => [...key]),
    );
    return bytes;
  });
  assert.equal(earlier![1], 0);
  assert.ok(compact!.length < earlier!.length / 3);
});
