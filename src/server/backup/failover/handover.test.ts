import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Handover } from './handover.ts';

test('a seal ends with an expected error when the leader changes, so that its task logs no stack', async () => {
  let changeLeader!: () => void;
  const onLeaderChange = (listener: () => void) => {
    changeLeader = listener;
    return () => {};
  };
  const handover = new Handover({
    replica: { log: { onLeaderChange }, writes: { writeBatcher: { append: () => new Promise(() => {}) } } },
    node: { leaderTerm: () => 1 },
    changes: { notify: () => {} },
  } as never);
  const sealing = handover.seal();
  changeLeader();
  await assert.rejects(sealing, { code: 'not-leader' });
});
