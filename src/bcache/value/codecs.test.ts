import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BytesError } from '#base';
import { boundaryIntegers, boundaryTexts, toCharacter } from '#testing';
import { type Change, ChangeKind, maxTags } from '../core/record/change.ts';
import { latestStamp } from '../core/record/cluster-time.ts';
import { decodeMessage, encodeMessage, MessageType, statusEntry } from '../core/replication/message.ts';
import { decodeLease, encodeLease, LeaseOutcome, LeaseType, LeaseWait } from '../fill/lease.ts';
import { decodeWait, encodeWait, WaitType } from '../locks/wait-message.ts';
import { readRecord, writeRecord } from '../tier/record.ts';
import { decodeUpdate, encodeUpdate, UpdateType } from '../update/message.ts';

const integer = fc.oneof(fc.constantFrom(...boundaryIntegers), fc.maxSafeNat());
const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: fc.nat().map(toCharacter) }));
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' });
const plain = { noNullPrototype: true } as const;
const flag = fc.boolean();
const span = fc.nat(2 ** 31 - 1);
const stamp = integer.map((value) => Math.min(value, latestStamp));
// Adding 0 turns -0 into 0.
const decimal = fc
  .double({ min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER, noNaN: true })
  .map((value) => value + 0);
const key = { space: text, key: text };

const change: fc.Arbitrary<Change> = fc
  .record({
    kind: fc.constantFrom(...Object.values(ChangeKind)),
    ...key,
    stamp,
    dot: stamp,
    origin: text,
    expiresAtMs: integer,
    graceMs: integer,
    tags: fc.array(text),
    value: bytes,
  })
  .map((one) => ({
    ...one,
    stamp: Math.min(one.stamp, one.dot),
    value: one.kind === ChangeKind.set ? one.value : new Uint8Array(),
  }));
const record = fc.option(change, { nil: undefined });

/** Checks messages of the given types, with these fields. */
async function checkCodec<Message extends { readonly type: number }>(
  encode: (message: Message) => Uint8Array,
  decode: (bytes: Uint8Array) => Message,
  formats: Readonly<Record<Message['type'], Record<string, fc.Arbitrary<unknown>>>>,
): Promise<void> {
  for (const [type, fields] of Object.entries<Record<string, fc.Arbitrary<unknown>>>(formats))
    await fc.assert(
      fc.property(fc.record(fields), (values) => {
        const message = { type: Number(type), ...values } as Message;
        assert.deepEqual(decode(encode(message)), message);
      }),
      { numRuns: 50 },
    );
}

test('messages between replicators are decoded as they were encoded', async () => {
  const origin = text.filter((name) => name !== '');
  const position = fc.record({ origin, seen: integer, dot: integer, reach: integer }, plain);
  const status = fc.record({ keys: fc.nat(), isPartial: flag, isClosing: flag }, plain).map(statusEntry);
  const entries = fc.array(fc.oneof(position, status));
  await checkCodec(encodeMessage, decodeMessage, {
    [MessageType.positions]: { wantsReply: flag, nowMs: integer, echoMs: integer, entries },
    [MessageType.pull]: { origin: text, from: integer, to: integer },
    [MessageType.tooOld]: { origin: text, reach: integer },
    [MessageType.stateRequest]: { id: integer, isStale: flag },
    [MessageType.stateBegin]: { id: integer, entries },
    [MessageType.stateChunk]: { id: integer, index: integer, body: bytes },
    [MessageType.stateEnd]: { id: integer, index: integer },
    [MessageType.stateMore]: { id: integer },
    [MessageType.stateBusy]: { id: integer },
    [MessageType.spacesRequest]: { id: fc.nat(), spaces: fc.array(fc.string()) },
  });
});

test('messages about leases, waits and updates are decoded as they were encoded', async () => {
  const outcome = fc.constantFrom(...Object.values(LeaseOutcome));
  await checkCodec(encodeLease, decodeLease, {
    [LeaseType.ask]: { id: integer, ...key, leaseMs: span, wait: fc.constantFrom(...Object.values(LeaseWait)) },
    [LeaseType.grant]: { id: integer },
    [LeaseType.done]: { id: integer, outcome, record },
    [LeaseType.release]: { ...key, outcome },
  });
  const waiter = fc.record({ node: text, id: integer, isFill: flag }, plain);
  await checkCodec(encodeWait, decodeWait, {
    [WaitType.probe]: { isFill: flag, ...key, from: waiter, round: integer, victim: waiter, isForHolder: flag },
    [WaitType.yield]: { id: integer },
  });
  await checkCodec(encodeUpdate, decodeUpdate, {
    [UpdateType.lock]: { id: integer, ...key, known: stamp, leaseMs: span },
    [UpdateType.locked]: { id: integer, ...key, stamp, floor: stamp, record },
    [UpdateType.write]: { id: integer, ...key, record },
    [UpdateType.written]: { id: integer, isWritten: flag },
    [UpdateType.count]: { id: integer, ...key, by: decimal, ttlMs: span, max: integer },
    [UpdateType.counted]: { id: integer, total: decimal, leftMs: span, isCounted: flag },
  });
});

test('a record of the second tier is decoded as it was encoded', async () => {
  await fc.assert(
    fc.property(change, (one) => {
      const read = readRecord(writeRecord(one))!;
      assert.deepEqual({ ...read, value: new Uint8Array(read.value) }, one);
    }),
  );
});

test('the encoders refuse what the decoders would refuse', async () => {
  const [valid] = (await fc.sample(change, { numRuns: 1 })) as [Change];
  const longest = 'é'.repeat(32_768);
  const tags = new Array<string>(maxTags).fill('t');
  assert.ok(readRecord(writeRecord({ ...valid, key: longest, space: longest, tags, dot: latestStamp })));
  const tooLong = `${longest}x`;
  for (const fault of [
    { key: tooLong },
    { space: tooLong },
    { tags: [tooLong] },
    { tags: [...tags, 't'] },
    { dot: latestStamp + 1 },
  ])
    assert.throws(() => writeRecord({ ...valid, ...fault }), BytesError);
  const ofKey = { id: 1, space: '', key: 'k' };
  assert.throws(
    () => encodeUpdate({ type: UpdateType.lock, ...ofKey, known: latestStamp + 1, leaseMs: 1 }),
    BytesError,
  );
  assert.throws(() => encodeUpdate({ type: UpdateType.count, ...ofKey, by: Number.NaN, ttlMs: 1, max: 1 }), BytesError);
  const entries = new Array(100_001).fill({ origin: 'a', seen: 1, dot: 1, reach: 1 });
  assert.throws(() => encodeMessage({ type: MessageType.stateBegin, id: 1, entries }), BytesError);
});

test('a total above the largest safe integer is sent as that integer', () => {
  const counted = { type: UpdateType.counted, id: 1, total: 2 ** 54, leftMs: 1, isCounted: false };
  assert.deepEqual(decodeUpdate(encodeUpdate(counted)), { ...counted, total: Number.MAX_SAFE_INTEGER });
});

test('a status is encoded as the position of a nameless origin', () => {
  const entries = [statusEntry({ keys: 5, isPartial: true, isClosing: false, vouchesSince: 9 })];
  const message = { type: MessageType.stateBegin, id: 3, entries };
  const encoded = encodeMessage(message);
  assert.deepEqual([...encoded], [7, 3, 1, 0, 0, 9, 1, 22]);
  assert.deepEqual(decodeMessage(encoded), message);
});
