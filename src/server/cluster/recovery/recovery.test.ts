import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteWriter, silentLogger } from '#base';
import { CommandType, decodeLogEntry, idempotentSalvageLevel } from '#protocol/commands';
import type { EvictionPolicy } from '#store';
import { HandClock } from '#testing';
import { raftStatus } from '../../test/raft-status.ts';
import { describeResetObstacle, Recovery, type RecoveryOptions } from './recovery.ts';

test('a cluster without a majority announces a failover only if its backup is shared', () => {
  const settings = { lostMajority: 'renew', backup: 'file:///backup' };
  assert.match(describeResetObstacle(settings, true)!, /will fail over through its backup/);
  assert.match(describeResetObstacle(settings, false)!, /cannot fail over/);
  assert.equal(describeResetObstacle({ lostMajority: 'renew' }, false), undefined);
});

/** Creates the recovery of voter `a`, whose partners `b` and `c` have restarted. */
function survivor(options: Partial<RecoveryOptions>, onEntry: (entry: Uint8Array) => void = () => {}): Recovery {
  const names = ['a', 'b', 'c'];
  const gossip = {
    status: 'alive',
    sinceMs: 0,
    cluster: 'c',
    rpcAddr: '',
    zone: '',
    mayVote: true,
    voterLimit: undefined,
  } as const;
  const recovery = new Recovery({
    log: {
      id: 1,
      leader: () => 0,
      status: () => raftStatus({ voters: [1, 2, 3] }, { lastTerm: 1, lastIndex: 9, commitIndex: 9, appliedIndex: 9 }),
      pendingMembers: () => [],
      forsakeVoters: (_, data) => onEntry(data!),
    },
    members: () => [1, 12, 13].map((raftId, at) => ({ raftId, name: names[at]!, ...gossip })),
    leaveNotices: new Map(),
    links: { ensureConnected: () => true, sendFrame: () => 'sent' },
    directory: () => new Map(names.map((name, at) => [at + 1, { name, rpcAddr: '' }])),
    time: { stamp: () => 1 },
    libraries: () => undefined,
    eviction: () => 'none',
    featureOf: () => undefined,
    onAbandoned: () => assert.fail('the node was abandoned'),
    onTakeover: () => {},
    isInMemory: true,
    resetObstacle: () => undefined,
    clock: new HandClock(),
    logger: silentLogger,
    ...options,
  });
  const emptyInMemory = new ByteWriter().u8(1).u64(0).u64(0).u64(0).u64(0).copy();
  for (const id of [12, 13]) recovery.receive(id, emptyInMemory);
  return recovery;
}

/** Returns the types of the survivor's first commands, if its partners have these feature levels. */
function firstCommands(eviction: EvictionPolicy, levels: readonly [number, number]): CommandType[] {
  let entry: Uint8Array | undefined;
  const recovery = survivor({ eviction: () => eviction, featureOf: (id) => levels[id - 12] }, (data) => (entry = data));
  assert.equal(recovery.attempt(), undefined);
  return decodeLogEntry(entry!).commands.map(({ type }) => type);
}

test('a survivor keeps its keys only without eviction, and raises the level only if every running node knows it', () => {
  const level = idempotentSalvageLevel;
  assert.deepEqual(firstCommands('none', [level, level]), [CommandType.raise, CommandType.salvage]);
  assert.deepEqual(firstCommands('none', [level, level - 1]), [CommandType.salvage]);
  for (const policy of ['volatile', 's3fifo'] as const)
    assert.deepEqual(firstCommands(policy, [level, level]), [CommandType.renew]);
});

test('of the survivors of a takeover, only the one that is elected reports it, and only once', (t) => {
  for (const leader of [1, 2]) {
    const onTakeover = t.mock.fn();
    const recovery = survivor({ onTakeover });
    assert.equal(recovery.force(new Set([1])), undefined);
    recovery.onLeaderElected(leader, Number.MAX_SAFE_INTEGER - 1);
    recovery.onLeaderElected(1, Number.MAX_SAFE_INTEGER);
    assert.equal(onTakeover.mock.callCount(), leader === 1 ? 1 : 0);
  }
});
