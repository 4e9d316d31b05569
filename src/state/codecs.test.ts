import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ByteReader, ByteWriter } from '#base';
import { idempotencyBytes, ReplyType } from '#protocol/commands';
import { boundaryIntegers, boundaryTexts, toCharacter } from '#testing';
import { Directory, writeIdentity } from './directory.ts';
import { IdempotencyTable } from './sessions/idempotency-table.ts';
import { SessionTable } from './sessions/session-table.ts';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: fc.nat().map(toCharacter) }));
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const plain = { noNullPrototype: true } as const;
const reply = fc.record(
  {
    type: fc.constantFrom(ReplyType.ok, ReplyType.notFound, ReplyType.wrongType),
    revision: integer,
    count: integer,
    value: bytes,
  },
  plain,
);
const appliedAgain = (): never => assert.fail('a write was applied again');

/** Reads what `table` writes, and checks that the result writes the same. */
function copyOf<Table extends { write(writer: ByteWriter): void }>(
  table: Table,
  read: (reader: ByteReader) => Table,
): Table {
  const [first, second] = [new ByteWriter(), new ByteWriter()];
  table.write(first);
  const reader = new ByteReader(first.finish());
  const copy = read(reader);
  reader.end();
  copy.write(second);
  assert.deepEqual(second.finish(), first.finish());
  return copy;
}

test('a directory is decoded as it was encoded', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(integer, fc.record({ name: text, rpcAddr: text }, plain))), (members) => {
      const directory = new Directory();
      for (const [id, identity] of members) {
        const writer = new ByteWriter();
        writeIdentity(writer, identity);
        directory.learn(id, writer.finish());
      }
      assert.deepEqual(new Map(copyOf(directory, Directory.read).entries()), new Map(members));
    }),
  );
});

test('a decoded table of sessions has all replies', async () => {
  const writes = fc.uniqueArray(
    fc.tuple(
      integer.filter((sequence) => sequence > 0),
      reply,
    ),
    { selector: ([sequence]) => sequence },
  );
  const sessions = fc.uniqueArray(fc.record({ session: integer, ttlMs: integer, writes }), {
    selector: ({ session }) => session,
    maxLength: 4,
  });
  await fc.assert(
    fc.property(sessions, integer, (all, nowMs) => {
      const table = new SessionTable();
      for (const { session, ttlMs, writes } of all) {
        table.open(session, ttlMs, nowMs);
        for (const [sequence, one] of writes) table.once({ session, sequence, lowestUnanswered: 1 }, nowMs, () => one);
      }
      const copy = copyOf(table, SessionTable.read);
      for (const { session, writes } of all)
        for (const [sequence, one] of writes)
          assert.deepEqual(copy.once({ session, sequence, lowestUnanswered: 1 }, nowMs, appliedAgain), one);
    }),
  );
});

test('a decoded table of idempotency keys has all replies', async () => {
  const hash = fc.uint8Array({ minLength: idempotencyBytes, maxLength: idempotencyBytes });
  const writes = fc.uniqueArray(fc.tuple(fc.record({ key: hash, fingerprint: hash }), reply), {
    selector: ([{ key }]) => key.join(),
  });
  await fc.assert(
    fc.property(writes, integer, (all, nowMs) => {
      const table = new IdempotencyTable();
      for (const [stamp, one] of all) table.once(stamp, nowMs, () => one);
      const copy = copyOf(table, IdempotencyTable.read);
      for (const [stamp, one] of all) assert.deepEqual(copy.once(stamp, nowMs, appliedAgain), one);
    }),
  );
});
