import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  asConfChangeV2,
  type ConfChange,
  ConfChangeType,
  confChangeEntryType,
  decodeConfChange,
  encodeConfChange,
  jointOptionsOf,
  leavesJoint,
  Transition,
} from './conf-change.ts';
import { EntryType } from './message.ts';

const type = fc.constantFrom(...Object.values(ConfChangeType));
const nodeId = fc.maxSafeNat();
/** fast-check creates objects without a prototype by default, which are not deeply equal to plain ones. */
const plain = { noNullPrototype: true } as const;
const single = fc.record({ type, nodeId }, plain);
const context = fc.uint8Array({ minLength: 1, maxLength: 40 });
const v1: fc.Arbitrary<ConfChange> = fc.record(
  { type, nodeId, context },
  { ...plain, requiredKeys: ['type', 'nodeId'] },
);
const v2: fc.Arbitrary<ConfChange> = fc.record(
  { transition: fc.constantFrom(...Object.values(Transition)), changes: fc.array(single, { maxLength: 9 }), context },
  { ...plain, requiredKeys: ['transition', 'changes'] },
);

test('a configuration change survives encoding and decoding', async () => {
  await fc.assert(
    fc.property(fc.oneof(v1, v2), (change) => {
      assert.deepEqual(decodeConfChange(confChangeEntryType(change), encodeConfChange(change)), change);
    }),
  );
});

test("the encoding is that of etcd's raftpb and never changes", () => {
  const hex = (change: ConfChange): string => Buffer.from(encodeConfChange(change)).toString('hex');
  assert.equal(hex({ type: ConfChangeType.removeNode, nodeId: 300 }), '100118ac02');
  assert.equal(hex({ type: ConfChangeType.addNode, nodeId: 1, context: new Uint8Array([7]) }), '10001801220107');
  assert.equal(hex({ changes: [] }), '0800');
  const changes = [
    { type: ConfChangeType.addNode, nodeId: 1 },
    { type: ConfChangeType.addLearner, nodeId: 2 },
  ];
  assert.equal(
    hex({ transition: Transition.jointExplicit, changes, context: new Uint8Array([9]) }),
    '0802' + '120408001001' + '120408031002' + '1a0109',
  );
});

test('decoding of invalid bytes returns undefined', async () => {
  await fc.assert(
    fc.property(fc.constantFrom(EntryType.confChange, EntryType.confChangeV2), fc.uint8Array(), (kind, bytes) => {
      const change = decodeConfChange(kind, bytes);
      if (change !== undefined) assert.equal(confChangeEntryType(change), kind);
    }),
  );
  assert.equal(decodeConfChange(EntryType.confChange, new Uint8Array([0x10, 9])), undefined);
  assert.equal(decodeConfChange(EntryType.confChangeV2, new Uint8Array([0x08, 3])), undefined);
  assert.equal(decodeConfChange(EntryType.confChangeV2, new Uint8Array([0x12, 9])), undefined);
  assert.equal(decodeConfChange(EntryType.confChange, new Uint8Array([0x99])), undefined);
  assert.equal(decodeConfChange(EntryType.normal, new Uint8Array([0x10, 0])), undefined);
});

test('empty data decodes to a change that leaves a joint configuration', () => {
  const change = decodeConfChange(EntryType.confChangeV2, new Uint8Array());
  assert.ok(change !== undefined && leavesJoint(asConfChangeV2(change)));
});

test('a single change is simple, several are joint, and an explicit transition is always joint', () => {
  const one = [{ type: ConfChangeType.addNode, nodeId: 1 }];
  assert.equal(jointOptionsOf({ changes: one }), undefined);
  assert.deepEqual(jointOptionsOf({ changes: [...one, ...one] }), { autoLeave: true });
  assert.deepEqual(jointOptionsOf({ changes: one, transition: Transition.jointImplicit }), { autoLeave: true });
  assert.deepEqual(jointOptionsOf({ changes: one, transition: Transition.jointExplicit }), { autoLeave: false });
});
