import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BytesError } from '#base';
import { type Change, ChangeKind } from '../core/record/change.ts';
import { decodeUpdate, encodeUpdate, type UpdateMessage, UpdateType } from './message.ts';

const record: Change = {
  kind: ChangeKind.set,
  space: 's',
  key: 'k',
  stamp: 5,
  dot: 7,
  origin: 'a/1',
  expiresAtMs: 9,
  graceMs: 3,
  tags: ['t'],
  value: new Uint8Array([1, 2]),
};
const at = { id: 1, space: 's', key: 'k' };
const messages: readonly (readonly [UpdateMessage, string])[] = [
  [{ type: UpdateType.lock, ...at, known: 5, leaseMs: 300 }, '3001017301 6b05ac02'],
  [{ type: UpdateType.locked, ...at, stamp: 5, floor: 4, record: undefined }, '3101017301 6b050400'],
  [{ type: UpdateType.write, ...at, record }, ''],
  [{ type: UpdateType.write, ...at, record: undefined }, '3201017301 6b00'],
  [{ type: UpdateType.written, id: 1, isWritten: true }, '330101'],
  [{ type: UpdateType.count, ...at, by: -0.5, ttlMs: 60, max: 9 }, '3401017301 6b042d302e353c09'],
  [{ type: UpdateType.counted, id: 1, total: 12, leftMs: 60, isCounted: true }, '35010231323c01'],
];

test('messages about updates have fixed bytes, and can be decoded', () => {
  for (const [message, bytes] of messages) {
    const encoded = encodeUpdate(message);
    assert.deepEqual(decodeUpdate(encoded), message);
    if (bytes !== '') assert.equal(Buffer.from(encoded).toString('hex'), bytes.replaceAll(' ', ''));
  }
});

test('a damaged message about updates is refused', () => {
  for (const [message] of messages) {
    const bytes = encodeUpdate(message);
    for (let end = 0; end < bytes.length; end++) assert.throws(() => decodeUpdate(bytes.subarray(0, end)), BytesError);
    assert.throws(() => decodeUpdate(Buffer.concat([bytes, Buffer.from([0])])), BytesError);
  }
  assert.throws(() => decodeUpdate(new Uint8Array([99, 1])), /unknown message type 99/);
  const late = Buffer.from('30010173016bffffffffffffff0f01', 'hex');
  assert.throws(() => decodeUpdate(late), /invalid stamp/);
  const text = Buffer.from('34010173016b034e614e0101', 'hex');
  assert.throws(() => decodeUpdate(text), /invalid number 'NaN'/);
});
