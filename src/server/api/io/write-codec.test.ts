import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ByteWriter } from '#base';
import {
  type Command,
  CommandType,
  DcacheError,
  decodeLogEntry,
  encodeLogEntry,
  noTtl,
  ReplyType,
} from '#protocol/commands';
import { boundaryIntegers, boundaryTexts, toCharacter } from '#testing';
import { decodeForwardRequest, encodeForwardRequest } from '../../cluster/peers/forward-codec.ts';
import { decodeOutcomes, decodeWrites, encodeOutcomes, writeNumbered } from './write-codec.ts';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: fc.nat().map(toCharacter) }));
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const plain = { noNullPrototype: true } as const;
const few = { maxLength: 4 };

/** Each kind of command that has a TTL. */
function writesWith(key: Uint8Array, value: Uint8Array, ttlMs: number): readonly Command[] {
  const entry = { key, value, ttlMs, flags: 0, condition: undefined };
  const set = { type: CommandType.set, ...entry, session: undefined, idempotency: undefined };
  return [
    set,
    { type: CommandType.setMany, sets: [entry], session: undefined },
    { type: CommandType.load, entries: [entry], session: undefined },
    { type: CommandType.transaction, checks: [], writes: [set], atomic: undefined, session: undefined },
  ];
}

test('the writes of an I/O thread are decoded as they were encoded, also those that refuse the default TTL', async () => {
  const timeout = fc.oneof(fc.nat(), fc.constant(Number.POSITIVE_INFINITY));
  const ttl = fc.oneof(fc.constant(noTtl), integer);
  await fc.assert(
    fc.property(integer, timeout, bytes, bytes, ttl, (requestId, timeoutMs, key, value, ttlMs) => {
      const writes = writesWith(key, value, ttlMs).map((command) => ({
        requestId,
        timeoutMs,
        checkAgeMs: 250,
        failsFast: true,
        command,
      }));
      const writer = new ByteWriter();
      for (const write of writes) writeNumbered(writer, write);
      assert.deepEqual([...decodeWrites(writer.finish())], writes);
    }),
  );
});

test('the leader and the log get 0 for a write without a TTL', () => {
  const key = Uint8Array.of(1);
  const commands = writesWith(key, key, noTtl);
  const forwarded = encodeForwardRequest(
    1,
    commands.map((command) => ({ command })),
  );
  assert.deepEqual(decodeForwardRequest(forwarded).commands, writesWith(key, key, 0));
  assert.deepEqual(decodeLogEntry(encodeLogEntry({ stampMs: 1, commands })).commands, writesWith(key, key, 0));
});

test('the results for an I/O thread are decoded as they were encoded', async () => {
  const outcome = fc.oneof(
    fc.record(
      { type: fc.constantFrom(...Object.values(ReplyType)), revision: integer, count: integer, value: bytes },
      plain,
    ),
    text.map((message) => new DcacheError('busy', message)),
  );
  await fc.assert(
    fc.property(fc.array(fc.tuple(integer, outcome), few), (all) =>
      assert.deepEqual([...decodeOutcomes(encodeOutcomes(all))], all),
    ),
  );
});
