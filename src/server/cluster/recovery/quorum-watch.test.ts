import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import type { GossipMember } from '../membership/membership-view.ts';
import { type LostVoters, logAgainMs, lostVoters, QuorumWatch, settleMs } from './quorum-watch.ts';

/** The voters 1, 2, 3 and so on have the names n1, n2, n3. Members in gossip are written as `n1=7` or `n1=7 failed`. */
function judge(voters: number[], gossip: string[], votersOutgoing: number[] = []): LostVoters {
  return lostVoters({
    confState: { voters, votersOutgoing },
    hasStopped: (id) => id > 100,
    identityOf: (id) => ({ name: `n${id}`, rpcAddr: 'a:1' }),
    gossip: gossip.map((text) => {
      const [name, raftId, status = 'alive'] = text.split(/[= ]/) as [string, string, GossipMember['status']?];
      return { name, raftId: Number(raftId), status };
    }),
  });
}

const lost = (...view: Parameters<typeof judge>): readonly string[] => judge(...view).lost;

test('a majority is lost for good if gossip knows it under other Raft ids, and fewer voters are not', () => {
  assert.deepEqual(lost([1, 2, 3], ['n3=3', 'n2=22', 'n1=21']), ['n1', 'n2']);
  assert.deepEqual(lost([1, 2], ['n1=21', 'n2=2']), ['n1'], 'one of two is none either');
  assert.deepEqual(lost([1, 2, 3], ['n1=21', 'n2=2', 'n3=3']), []);
  assert.deepEqual(lost([1, 2, 3, 4], ['n1=21', 'n2=22', 'n3=3', 'n4=4']), ['n1', 'n2']);
  assert.deepEqual(lost([1, 2, 3, 4, 5], ['n1=21', 'n2=22', 'n3=3', 'n4=4', 'n5=5']), []);
});

test('a failed voter, or one that is missing in gossip, may return with its data', () => {
  assert.deepEqual(lost([1, 2, 3], ['n1=1 failed', 'n2=2 failed', 'n3=3']), []);
  assert.deepEqual(lost([1, 2, 3], ['n3=3']), []);
  assert.deepEqual(lost([1, 2, 3], ['n1=21 failed', 'n2=22', 'n3=3']), [], 'that other may have been a mistake');
  assert.deepEqual(lost([1, 2, 3], ['n1=21', 'n9=1', 'n2=22', 'n3=3']), [], 'its id lives on');
});

test('voters that have said farewell are lost, whatever gossip knows', () => {
  assert.deepEqual(lost([101, 102, 3], ['n101=101', 'n3=3']), ['n101', 'n102']);
  assert.deepEqual(lost([101, 2, 3], ['n2=22', 'n3=3']), ['n101', 'n2']);
  assert.deepEqual(lost([1, 2, 3], ['n1=1 left', 'n2=2 left', 'n3=3']), [], 'any member can declare that');
});

test('during a configuration change, losing either majority counts', () => {
  const gossip = ['n1=21', 'n2=22', 'n3=3', 'n4=4', 'n5=5'];
  assert.deepEqual(judge([3, 4, 5, 6], gossip, [1, 2, 3]), { lost: ['n1', 'n2'], voters: 3 }, 'of those three');
});

test('the loss is logged after some time and again every five minutes, and ends when a leader is known', () => {
  const clock = new HandClock();
  const said: string[] = [];
  const told: boolean[] = [];
  const state = { lost: [] as string[], hasLeader: false };
  const watch = new QuorumWatch({
    poll: () => ({ lost: state.lost, voters: 3 }),
    hasLeader: () => state.hasLeader,
    recover: () => 'n1 keeps its log on disk',
    cluster: () => 'c',
    announce: (isLost) => void told.push(isLost),
    clock,
    logger: { ...silentLogger, error: (_: object, line: string) => void said.push(line) },
  });
  watch.start();
  clock.pass(2 * settleMs);
  state.lost = ['n1', 'n2'];
  clock.pass(settleMs);
  assert.deepEqual([said, told, watch.fault], [[], [], undefined], 'not at once');
  clock.pass(settleMs);
  assert.equal(said.length, 1);
  assert.match(said[0]!, /^cluster c cannot elect a leader: n1, n2, 2 of its 3 voters, were restarted without/);
  assert.match(
    said[0]!,
    /Do not stop this node, .*lost-quorum\.md\. The remaining voters cannot continue by themselves: n1 keeps its log on disk$/,
  );
  assert.deepEqual([told, watch.fault], [[true], said[0]]);
  clock.pass(logAgainMs);
  assert.equal(said.length, 2);
  state.hasLeader = true;
  clock.pass(settleMs);
  assert.deepEqual([told, watch.fault], [[true, false], undefined]);
  watch.stop();
  state.hasLeader = false;
  clock.pass(2 * logAgainMs);
  assert.equal(said.length, 2);
});
