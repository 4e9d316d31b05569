import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { ForwardFrame } from '../cluster/peers/forwarder.ts';
import type { Reply } from '../cluster/peers/peers.ts';
import { handlePeerFrame } from './peer-frames.ts';
import type { Replica } from './replica.ts';

test('the only voter sends its delayed entries to a learner before the result of its task', () => {
  const sent: string[] = [];
  const replica = {
    log: {
      isLeader: true,
      status: () => ({ confState: { voters: [1] } }),
      hurry: (to: number) => sent.push(`entries for ${to}`),
    },
    tasks: { receive: (_: number, payload: Uint8Array, answer: Reply) => answer(ForwardFrame.taskResults, payload) },
  } as unknown as Replica;
  handlePeerFrame(replica, 2, ForwardFrame.taskRequest, new Uint8Array(), () => sent.push('result') > 0, silentLogger);
  assert.deepEqual(sent, ['entries for 2', 'result']);
});
