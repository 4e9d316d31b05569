import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { raftStatus } from '../../test/raft-status.ts';
import type { GossipMember } from '../membership/membership-view.ts';
import { LeaveNotices } from './leave-notices.ts';

/** The nodes 1 to 4. The log of each ends at ten times its id, and the first three vote. */
function make() {
  const clock = new HandClock();
  const state = { cut: new Set<string>(), retired: [] as number[] };
  const ids = [1, 2, 3, 4];
  const nodes: LeaveNotices[] = [];
  for (const id of ids) {
    const status = raftStatus({ voters: [1, 2, 3] }, { id, lastTerm: 2, lastIndex: 10 * id });
    nodes[id] = new LeaveNotices({
      log: { id, status: () => status, retire: () => void state.retired.push(id) },
      links: {
        ensureConnected: (to) => !state.cut.has(`${id}>${to}`),
        sendFrame: (to, _, payload) => {
          nodes[to]!.receive(id, payload);
          return 'sent';
        },
      },
      members: () => ids.map((raftId) => ({ raftId, name: '', status: 'alive' }) as GossipMember),
      clock,
    });
  }
  const knownAt = (id: number): number[] => [...nodes[id]!.byRaftId.keys()];
  return { clock, state, nodes, knownAt };
}

test('a node retires and tells where its log ends', () => {
  const { state, nodes, knownAt } = make();
  nodes[1]!.retireAndAnnounce(true);
  assert.deepEqual(state.retired, [1]);
  assert.deepEqual(nodes[2]!.byRaftId.get(1), { lastTerm: 2, lastIndex: 10, hasRecovered: true });
  assert.deepEqual(knownAt(3), [1]);
});

test('a member passes a farewell on, and a node that is no member speaks only for itself', () => {
  const { state, nodes, knownAt } = make();
  state.cut.add('1>3');
  nodes[1]!.retireAndAnnounce(false);
  nodes[4]!.retireAndAnnounce(false);
  assert.deepEqual(knownAt(3), [4]);
  nodes[2]!.forwardVoterNotices();
  assert.deepEqual(knownAt(3), [4, 1]);
});

test('a node repeats its farewell if no member has received it', async () => {
  const { clock, state, nodes, knownAt } = make();
  state.cut = new Set(['1>2', '1>3', '1>4']);
  nodes[1]!.retireAndAnnounce(false);
  const delivered = nodes[1]!.deliver();
  clock.pass(100);
  await turn();
  state.cut.delete('1>3');
  clock.pass(100);
  await delivered;
  assert.deepEqual([knownAt(2), knownAt(3)], [[], [1]]);
});
