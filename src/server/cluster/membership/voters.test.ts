import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GossipMember, MembershipChange, MembershipView } from './membership-view.ts';
import { nextChange } from './reconcile.ts';
import { targetVoterCount } from './voters.ts';

interface Options {
  /** A letter is the zone, `-` a node with `--voter=false`, and `!` a failed node. */
  readonly voters: string;
  readonly learners?: string;
  readonly limit?: number;
  readonly unchangedMs?: number;
  readonly isLeaving?: boolean;
  /** The number of the leader. */
  readonly self?: number;
}

/** The members have the ids 1, 2, 3 and so on, the voters first. */
function viewOf({
  voters,
  learners = '',
  limit = 5,
  unchangedMs = 30_000,
  isLeaving = false,
  self = 1,
}: Options): MembershipView {
  const texts = [...voters.split(' '), ...learners.split(' ')].filter((text) => text !== '');
  const ids = texts.map((_, at) => at + 1);
  const gossip: GossipMember[] = texts.map((text, at) => ({
    name: `n${at + 1}`,
    status: text.includes('!') ? 'failed' : 'alive',
    sinceMs: 0,
    raftId: at + 1,
    cluster: 'c',
    rpcAddr: '',
    zone: text[0]!,
    mayVote: !text.includes('-'),
    voterLimit: limit,
  }));
  const isFailed = (id: number): boolean => texts[id - 1]!.includes('!');
  const well = new Set(ids.filter((id) => !isFailed(id)));
  const failed = new Set(ids.filter(isFailed));
  const count = voters.split(' ').length;
  return {
    selfId: self,
    cluster: 'c',
    confState: {
      voters: ids.slice(0, count),
      learners: ids.slice(count),
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    },
    forsaken: new Set(),
    identityOf: (id) => ({ name: `n${id}`, rpcAddr: '' }),
    gossip,
    authenticated: new Set(gossip),
    relocated: new Set(),
    caughtUp: well,
    active: well,
    silent: failed,
    unfit: failed,
    unchangedMs,
    leaving: new Set(isLeaving ? [self] : []),
    confirmed: well,
    isDurable: false,
    hasStopped: () => false,
    voterLimit: limit,
    nowMs: 1_000,
    missingSinceMs: () => 0,
    removeFailedAfterMs: 30_000,
  };
}

/** The next change, such as `promote 4`. */
function next(options: Options): string | undefined {
  const change = nextChange(viewOf(options));
  return change && `${change.type} ${change.id}`;
}

test('the cluster has at most as many voters as allowed, and an odd number of them', () => {
  assert.equal(next({ voters: 'a a a a', learners: 'a a' }), 'promote 5');
  assert.equal(next({ voters: 'a a a a a', learners: 'a' }), undefined);
  assert.deepEqual([1, 2, 3, 4, 5, 6, 7].map(targetVoterCount), [1, 2, 3, 3, 5, 5, 7]);
  assert.equal(next({ voters: 'a a a', learners: 'a', limit: 4 }), undefined);
});

test('surplus voters are demoted one after the other, the leader never, and those of the largest zone first', () => {
  assert.equal(next({ voters: 'a a a a a a a' }), 'demote 7');
  assert.equal(next({ voters: 'a b b a c d', limit: 5 }), 'demote 4');
  assert.equal(next({ voters: 'a a', limit: 1, self: 2 }), 'demote 1');
});

test('a member that works replaces a failed voter, which stays a member', () => {
  assert.equal(next({ voters: 'a a a a a!', learners: 'a' }), 'demote 5');
  assert.equal(next({ voters: 'a a a a', learners: 'a! a' }), 'promote 6');
  assert.equal(next({ voters: 'a a a a a!' }), undefined, 'without another member, its vote may still help');
  assert.equal(next({ voters: 'a a a a a!', learners: 'a! a-' }), undefined);
});

test('a failed voter is not demoted if the others would be no majority', () => {
  assert.equal(next({ voters: 'a a! a! a! a', learners: 'a' }), undefined);
  assert.equal(next({ voters: 'a a! a! a a', learners: 'a' }), 'demote 2');
});

test('new voters come from the zone with the fewest', () => {
  assert.equal(next({ voters: 'a b c', learners: 'a b d' }), 'promote 6');
  assert.equal(next({ voters: 'a b c b', learners: 'b a' }), 'promote 6');
  assert.equal(next({ voters: 'a b! c', learners: 'a b c', limit: 3 }), 'demote 2');
  assert.equal(next({ voters: 'a c', learners: 'a b! b c', limit: 3 }), 'promote 5');
});

test('when a zone has returned, one of its members replaces a voter of the largest zone, without a moment with fewer voters', () => {
  const lost = { voters: 'a a b b b', learners: 'c c a' };
  assert.equal(next({ ...lost, unchangedMs: 29_999 }), undefined, 'its nodes may only be restarting');
  assert.equal(next(lost), 'promote 6');
  assert.equal(next({ voters: 'a a b b b c', learners: 'c a' }), 'demote 5');
  assert.equal(next({ voters: 'a a b b c', learners: 'b c a' }), undefined);
});

test('a node with --voter=false hands over and loses its vote as soon as another one can vote', () => {
  assert.equal(next({ voters: 'a-' }), undefined);
  assert.equal(next({ voters: 'a-', learners: 'a-' }), undefined, 'the founder votes until another one can');
  assert.equal(next({ voters: 'a-', learners: 'a' }), 'promote 2');
  assert.equal(next({ voters: 'a- a' }), 'hand-over 2');
  assert.equal(next({ voters: 'a- a', unchangedMs: 0 }), undefined, 'the other one may be leaving');
  assert.equal(next({ voters: 'a- a', self: 2 }), 'demote 1');
  assert.equal(next({ voters: 'a- a!' }), undefined);
});

test('a leader that leaves replaces its own vote, and makes no other changes', () => {
  const leaving = { isLeaving: true, unchangedMs: 0 };
  assert.equal(next({ voters: 'a a a a a', learners: 'a', ...leaving }), 'promote 6');
  assert.equal(next({ voters: 'a a a a a a', learners: 'a', ...leaving }), undefined);
  assert.equal(next({ voters: 'a a a a a a a a', ...leaving }), undefined);
});

test('the voters settle: the same members never cause changes without end', () => {
  const zones = ['a', 'b', 'c'];
  for (let seed = 0; seed < 300; seed++) {
    const pick = (at: number, of: number): number => ((seed + 1) * (at + 7) * 2_654_435_761) % of;
    const texts = Array.from({ length: 3 + pick(1, 9) }, (_, at) => {
      const mark = at === 0 ? '' : (['', '', '', '-', '!'][pick(at + 2, 5)] ?? '');
      return `${zones[pick(at + 20, 3)]}${mark}`;
    });
    const view = viewOf({ voters: texts.join(' '), limit: 1 + pick(50, 6) });
    let voters = new Set([1]);
    let change: MembershipChange | undefined;
    for (let step = 0; ; step++) {
      assert.ok(step < 50, `seed ${seed}: ${texts.join(' ')} never settles: ${JSON.stringify(change)}`);
      const ids = texts.map((_, at) => at + 1);
      const learners = ids.filter((id) => !voters.has(id));
      change = nextChange({ ...view, confState: { ...view.confState, voters: [...voters].sort(), learners } });
      if (change === undefined) break;
      if (change.type === 'promote') voters = new Set([...voters, change.id]);
      else if (change.type === 'demote') voters.delete(change.id);
      else assert.fail(JSON.stringify(change));
    }
    assert.ok(voters.size <= targetVoterCount(view.voterLimit), `seed ${seed}: ${[...voters]}`);
  }
});

test('a silent voter loses its vote at once if the others survive more failures without it', () => {
  const soon = (options: Options) => nextChange({ ...viewOf(options), unfit: new Set() })?.type;
  assert.equal(soon({ voters: 'a a a!', learners: 'a' }), 'demote');
  assert.equal(soon({ voters: 'a a a! a' }), 'demote');
  assert.equal(soon({ voters: 'a a a a! a!' }), 'demote');
  assert.equal(soon({ voters: 'a a a!' }), undefined);
  assert.equal(soon({ voters: 'a a a a a!', learners: 'a' }), undefined, 'it may only restart');
});

test('with discovery, the second member votes, too, and keeps its vote', () => {
  const change = (options: Options): string | undefined => {
    const view = viewOf(options);
    const gossip = view.gossip.map((member) => ({ ...member, usesDiscovery: true }));
    const next = nextChange({ ...view, gossip, authenticated: new Set(gossip) });
    return next && `${next.type} ${next.id}`;
  };
  assert.equal(change({ voters: 'a', learners: 'a' }), 'promote 2');
  assert.equal(change({ voters: 'a a' }), undefined);
  assert.equal(change({ voters: 'a a', learners: 'a' }), 'promote 3');
  assert.equal(change({ voters: 'a a a' }), undefined);
});
