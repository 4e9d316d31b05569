import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8 } from '#base';
import { readDump } from './dump.ts';

test('a stream of Redis 8.8 keeps its entries and the pending ones that XNACK has released', () => {
  // XADD s 1-1 a b, a group g whose consumer c has read and released it, and XADD s IDMP prod iid1 * x y.
  const payload = Buffer.from(
    '1b01100000000000000001000000000000000136360000001100020100010101816102000102010001000181620204010001f427b86eb1a201000009dfff02' +
      '01018178028179020601ff0281000001a2b16eb8280001010000020101670101010100000000000000010000000000000001000000000000000001010163fab7' +
      '6eb1a2010000fab76eb1a201000000010000000000000001000000000000000140644064010470726f6401046969643181000001a2b16eb8280001000e001228' +
      '4b9c9d239d34',
    'hex',
  );
  const dumped = readDump(payload);
  assert.ok(dumped && 'stream' in dumped);
  const { entries, groups } = dumped.stream;
  assert.deepEqual(
    entries.map(({ fields }) => fields.map((one) => fromUtf8(one)).join()),
    ['a,b', 'x,y'],
  );
  assert.deepEqual(
    groups[0]!.consumers.map(({ name }) => fromUtf8(name)),
    ['c', ''],
  );
  assert.deepEqual(
    groups[0]!.pending.map(({ id, consumer, deliveredMs }) => [id, consumer.length, deliveredMs]),
    [[entries[0]!.id, 0, 0]],
  );
});
