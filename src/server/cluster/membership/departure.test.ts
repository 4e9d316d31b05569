import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MembershipChange } from '#raft';
import { HandClock, turn } from '#testing';
import type { MemberLog } from '../../log/replicated-log.ts';
import { raftStatus } from '../../test/raft-status.ts';
import { ForwardFrame } from '../peers/forwarder.ts';
import { Departure, departureResponse } from './departure.ts';

function make(voters: number[], leader: number, learners: number[] = []) {
  const clock = new HandClock();
  const asked: number[] = [];
  const state = {
    voters,
    learners,
    failed: [] as number[],
    leader,
    hasLeavingVoters: false,
    transfers: 0,
    transferArguments: [] as unknown[],
    transfer: async (): Promise<void> => {},
  };
  const log: MemberLog = {
    id: 1,
    leader: () => state.leader,
    status: () => {
      const { voters, learners } = state;
      const progress = [...voters, ...learners].map((id) => ({
        id,
        isLearner: learners.includes(id),
        isActive: !state.failed.includes(id),
        matchIndex: id,
        state: 'replicate' as const,
        hasRoom: true,
      }));
      return raftStatus({ voters, learners }, { progress });
    },
    changeMember: async ({ type, id }: MembershipChange) => {
      assert.equal(type, 'promote');
      state.learners = state.learners.filter((one) => one !== id);
      state.voters = [...state.voters, id];
      return log.status().confState;
    },
    transferLeadership: async (...asked: unknown[]) => {
      state.transferArguments = asked;
      state.transfers++;
      await state.transfer();
    },
  };
  const sender = {
    sendFrame: (to: number, kind: number) => {
      assert.equal(kind, ForwardFrame.leaveRequest);
      asked.push(to);
      return 'sent' as const;
    },
  };
  const departure = new Departure(log, sender, clock, state);
  return { clock, asked, state, departure };
}

/** Advances the clock until the promise settles. Returns its result and how long that took. */
async function run<Result>(clock: HandClock, promise: Promise<Result>): Promise<{ result: Result; tookMs: number }> {
  const startMs = clock.monotonicMs();
  let settled: { result: Result } | undefined;
  void promise.then((result) => {
    settled = { result };
  });
  for (let i = 0; i < 200; i++) {
    await turn();
    if (settled) return { ...settled, tookMs: clock.monotonicMs() - startMs };
    clock.pass(50);
  }
  return assert.fail('it never settled');
}

test('a node that is not a member has nothing to leave, and the last voter stays', async () => {
  const stranger = make([2, 3], 0);
  assert.equal(await stranger.departure.leave(), 'left');
  const last = make([1], 1);
  assert.equal(await last.departure.leave(), 'last');
  assert.deepEqual([...stranger.asked, ...last.asked], []);
});

test('a follower asks the leader to remove it, and has left when the leader confirms it', async () => {
  const { clock, asked, departure } = make([1, 2, 3], 2);
  const leaving = departure.leave();
  assert.deepEqual(asked, [2]);
  departure.receive(departureResponse(true));
  assert.equal(await leaving, 'left');
  assert.equal(clock.pendingTimers, 0);
});

test('a learner also asks the leader', async () => {
  const { asked, departure } = make([2, 3], 2, [1]);
  const leaving = departure.leave();
  assert.deepEqual(asked, [2]);
  departure.receive(departureResponse(true));
  assert.equal(await leaving, 'left');
});

test('a node that has a leader but has not applied its own addition also asks, because it may already be a voter', async () => {
  const { asked, departure } = make([2], 2);
  const leaving = departure.leave();
  assert.deepEqual(asked, [2]);
  departure.receive(departureResponse(true));
  assert.equal(await leaving, 'left');
});

test('after a refusal or no response, the node soon asks again, whoever is the leader then', async () => {
  const { clock, asked, state, departure } = make([1, 2, 3], 2);
  const leaving = departure.leave();
  departure.receive(departureResponse(false));
  await turn();
  assert.deepEqual(asked, [2]);
  state.leader = 3;
  clock.pass(250);
  await turn();
  assert.deepEqual(asked, [2, 3]);
  departure.receive(departureResponse(true));
  assert.equal(await leaving, 'left');
});

test('a node that has applied its own removal has left, even if the response was lost', async () => {
  const { clock, state, departure } = make([1, 2, 3], 2);
  const leaving = departure.leave();
  state.voters = [2, 3];
  assert.equal((await run(clock, leaving)).result, 'left');
});

test('the leader first transfers its leadership, and then asks its successor', async () => {
  const { clock, asked, state, departure } = make([1, 2, 3], 1);
  state.transfer = async () => {
    state.leader = 3;
  };
  const leaving = departure.leave();
  clock.pass(300);
  await turn();
  assert.deepEqual(asked, [3]);
  departure.receive(departureResponse(true));
  assert.equal(await leaving, 'left');
});

test('the last voter first makes the member with the longest log a voter, and transfers the leadership to it', async () => {
  const { clock, state, departure } = make([1], 1, [2, 3, 4]);
  state.failed = [4];
  state.transfer = async () => {
    state.leader = 3;
    state.voters = [3];
  };
  assert.equal((await run(clock, departure.leave())).result, 'left');
  assert.deepEqual(state.learners, [2, 4]);
  const alone = make([1], 1, [2]);
  alone.state.failed = [2];
  assert.equal((await run(alone.clock, alone.departure.leave())).result, 'last');
});

test('the last voter waits for a learner that has not responded since the last quorum check', async () => {
  const { clock, state, departure } = make([1], 1, [2]);
  state.failed = [2];
  clock.after(200, () => state.failed.pop());
  state.transfer = async () => {
    state.leader = 2;
    state.voters = [2];
  };
  assert.equal((await run(clock, departure.leave())).result, 'left');
});

test('a leader that leaves first waits for others that leave, and does not transfer its leadership to them', async () => {
  const { clock, state, departure } = make([1, 2], 1);
  const leaving = departure.leave();
  clock.pass(299);
  await turn();
  assert.equal(state.transfers, 0);
  state.voters = [1];
  clock.pass(1);
  assert.equal(await leaving, 'last');
  assert.equal(state.transfers, 0);
});

test('without any response, leaving takes at most three seconds, whoever is the leader', async () => {
  for (const leader of [0, 2]) {
    const { clock, departure } = make([1, 2, 3], leader);
    const { result, tookMs } = await run(clock, departure.leave());
    assert.equal(result, 'unheard');
    assert.ok(tookMs >= 3_000 && tookMs <= 3_300, `${tookMs} ms`);
    assert.equal(clock.pendingTimers, 0);
  }
});

test('while the leader removes others, a node waits for its turn, but at most nine seconds', async () => {
  const { clock, state, departure } = make([1, 2, 3, 4, 5, 6, 7, 8, 9], 2);
  const stopRemovals = clock.every(2_000, () => {
    state.voters = state.voters.slice(0, -1);
  });
  const { result, tookMs } = await run(clock, departure.leave());
  stopRemovals();
  assert.equal(result, 'unheard');
  assert.ok(tookMs >= 9_000 && tookMs <= 9_300, `${tookMs} ms`);
});

test('a failed leadership transfer is repeated after pauses, and one that hangs is abandoned at the time limit', async () => {
  const failing = make([1, 2], 1);
  failing.state.transfer = async () => {
    throw new Error('no other voter');
  };
  assert.equal((await run(failing.clock, failing.departure.leave())).result, 'unheard');
  assert.ok(failing.state.transfers >= 5 && failing.state.transfers <= 13, `${failing.state.transfers} tries`);

  const stopping = make([1, 2, 3], 1);
  await stopping.departure.transferLeadership();
  assert.deepEqual(stopping.state.transferArguments, [undefined, 'shutdown'], 'reads go on under a full disk');
  const hanging = make([1, 2], 1);
  hanging.state.transfer = () => new Promise(() => {});
  const { result, tookMs } = await run(hanging.clock, hanging.departure.leave());
  assert.equal(result, 'unheard');
  assert.ok(tookMs <= 3_300, `${tookMs} ms`);
});

test('a durable node only transfers its leadership, if it has it and another voter can take over', async () => {
  for (const [voters, leader, transfers] of [
    [[1, 2, 3], 1, 1],
    [[1, 2, 3], 2, 0],
    [[1], 1, 0],
  ] as const) {
    const { asked, state, departure } = make([...voters], leader);
    await departure.transferLeadership();
    assert.equal(state.transfers, transfers);
    assert.deepEqual(asked, []);
  }
  const hanging = make([1, 2], 1);
  hanging.state.transfer = () => new Promise(() => {});
  assert.ok((await run(hanging.clock, hanging.departure.transferLeadership())).tookMs <= 3_000);
});

test('a late or empty response does not count as a confirmation', async () => {
  const { departure } = make([1, 2], 2);
  departure.receive(departureResponse(true));
  const leaving = departure.leave();
  assert.throws(() => departure.receive(new Uint8Array()), { name: 'BytesError' });
  departure.receive(departureResponse(true));
  assert.equal(await leaving, 'left');
});
