import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteReader } from '#base';
import { encodeMessages, type Message, MessageType, makeMessage } from '#raft';
import { HandClock, turn } from '#testing';
import { raftStatus } from '../test/raft-status.ts';
import type { GossipMember } from './membership/membership-view.ts';
import { NearbyLog } from './nearby-log.ts';
import { ForwardFrame } from './peers/forwarder.ts';

/** Node 9 is a learner in zone b. Node 1 leads the voters 1 to 4. */
function make(supply = (): Promise<Message | 'none' | undefined> => assert.fail('entries were requested')) {
  const clock = new HandClock();
  const asked: number[] = [];
  const learned: Message[] = [];
  const state = { learners: [9], readRounds: 0 };
  const gossip = ['a', 'b', 'b', 'c'].map(
    (zone, at) => ({ name: `n${at + 1}`, status: 'alive', raftId: at + 1, zone }) as GossipMember,
  );
  const nearbyLog = new NearbyLog({
    clock,
    zone: 'b',
    membership: { observeGossip: () => gossip },
    log: {
      id: 9,
      leader: () => 1,
      node: {
        status: () => raftStatus({ voters: [1, 2, 3, 4], ...state }, { term: 3, lastIndex: 7, lastTerm: 2 }),
        supply,
        stats: () => ({ readRounds: state.readRounds }),
        learn: (message: Message) => learned.push(message) > 0,
      },
    },
    links: {
      ensureConnected: () => true,
      sendFrame: (to, kind, payload) => {
        assert.equal(kind, ForwardFrame.logRequest);
        const reader = new ByteReader(payload);
        assert.deepEqual([reader.u64(), reader.u64(), reader.u64()], [3, 7, 2]);
        asked.push(to);
        return 'sent';
      },
    },
  });
  nearbyLog.start();
  const append = makeMessage(MessageType.append, 9, { from: 1, term: 3, logTerm: 2, index: 7 });
  const entries = Buffer.concat([Uint8Array.of(2), encodeMessages([append])]);
  return { clock, asked, learned, state, gossip, nearbyLog, entries };
}

test('a node without a vote asks a voter in its zone, and again after each answer', () => {
  const { clock, asked, learned, state, nearbyLog, entries } = make();
  clock.pass(250);
  assert.deepEqual(asked, [3]);
  nearbyLog.receive(4, entries);
  assert.equal(learned.length, 0, 'only the source is trusted');
  nearbyLog.receive(3, entries);
  assert.deepEqual(
    learned.map(({ from, index }) => [from, index]),
    [[1, 7]],
  );
  assert.equal(asked.length, 1);
  clock.pass(10);
  assert.deepEqual(asked, [3, 3]);
  state.readRounds++;
  nearbyLog.receive(3, entries);
  assert.equal(asked.length, 3, 'readers wait for the newest entries');
});

test('a source that does not answer, or lacks the log, is replaced by another voter, but not by the leader', () => {
  const { clock, asked, nearbyLog } = make();
  clock.pass(250);
  clock.pass(3_250);
  assert.deepEqual(asked, [3, 2]);
  nearbyLog.receive(2, Uint8Array.of(0));
  clock.pass(250);
  assert.deepEqual(asked, [3, 2, 4]);
  nearbyLog.receive(4, Uint8Array.of(0));
  clock.pass(1_000);
  assert.equal(asked.length, 3, 'the leader sends the entries itself');
  clock.pass(10_000);
  assert.ok(asked.length > 3, 'later, each gets another chance');
});

test('a voter asks no node', () => {
  const voter = make();
  voter.state.learners = [];
  voter.clock.pass(1_000);
  assert.deepEqual(voter.asked, []);
  voter.nearbyLog.stop();
  assert.equal(voter.clock.pendingTimers, 0);
});

test('the answer has the entries, or says that there are none or that this node cannot tell', async () => {
  const answers: number[] = [];
  const results: (() => Promise<Message | 'none' | undefined>)[] = [
    async () => makeMessage(MessageType.append, 9, { from: 1, term: 3, index: 7 }),
    async () => undefined,
    async () => 'none',
    () => Promise.reject(new Error('it stops')),
  ];
  for (const supply of results) {
    make(supply).nearbyLog.handleRequest(9, new Uint8Array(24), (kind, payload) => {
      assert.equal(kind, ForwardFrame.logResponse);
      answers.push(payload[0]!);
      return true;
    });
    await turn();
  }
  assert.deepEqual(answers, [2, 0, 1, 0]);
});
