import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import type { MemberProgress } from '#raft';
import { HandClock } from '#testing';
import type { NodeStats } from './metrics-node.ts';
import { RequestMetrics } from './metrics-requests.ts';
import { buildOverview, type OverviewMember } from './overview.ts';
import { SlowLog } from './slow-log.ts';
import type { ServerStatus } from './status.ts';

const names = ['n1', 'n2', 'n3', 'n4'];

/** The members as `n1` sees them, with this data of its Raft node. */
function members(progress: readonly Partial<MemberProgress>[]): readonly OverviewMember[] {
  const servers = names.map((id, raftId) => ({ id, raftId, rpcAddr: '', isLeader: false, voteStatus: 'Voter' }));
  const { members } = buildOverview({
    status: { id: 'n1', isDiskFull: false, servers } as unknown as ServerStatus,
    stats: {
      mux: {},
      assessment: () => ({ problems: new Map([[1, 'disk full']]) }),
      raft: { status: { lastIndex: 10, progress }, stats: { commitLatency: {} } },
    } as unknown as NodeStats,
    requests: new RequestMetrics(new SlowLog(0, new HandClock(), silentLogger)),
    monotonicMs: 0,
    uptimeSeconds: 0,
    recovery: undefined,
    // The name n3 now belongs to a node with another ID.
    gossip: (name) => ({ status: 'alive', raftId: name === 'n3' ? 9 : names.indexOf(name) }),
  });
  return members;
}

test('a leader shows which disks are full, and how far behind each member is', () => {
  const seen = members([
    { id: 0, matchIndex: 10, hasRoom: true },
    { id: 1, matchIndex: 7, hasRoom: false },
    { id: 2, matchIndex: 10, hasRoom: true },
    { id: 3, matchIndex: 0, hasRoom: undefined },
  ]);
  assert.deepEqual(
    seen.map(({ isDiskFull }) => isDiskFull),
    [false, true, false, false],
  );
  assert.deepEqual(
    seen.map(({ problem }) => problem),
    [undefined, 'disk full', undefined, undefined],
  );
  assert.deepEqual(
    seen.map(({ lagEntries }) => lagEntries),
    [0, 3, 0, undefined],
  );
});

test('a follower shows the same problems, but no lag', () => {
  const { problem, lagEntries } = members([])[1]!;
  assert.deepEqual([problem, lagEntries], ['disk full', undefined]);
});

test('a member that has restarted without its data is not alive', () => {
  assert.deepEqual(
    members([]).map(({ gossip }) => gossip),
    ['alive', 'alive', 'restarted', 'alive'],
  );
});
