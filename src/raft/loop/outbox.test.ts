import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { EntryType, type Message, MessageType, makeMessage } from '../core/message.ts';
import { Outbox } from './outbox.ts';

/** The outbox of a leader with the follower 2 and the learner 3. `sent` has the indexes that reached a node, by batch. */
function make() {
  const clock = new HandClock();
  const sent: [to: number, ...indexes: number[]][] = [];
  const outbox: Outbox = new Outbox({
    clock,
    maxMessageBytes: 1_000_000,
    isFollowingLearner: (id) => id === 3,
    schedule: () => outbox.flush(),
    transport: {
      send: (to, messages) =>
        void sent.push([to, ...messages.flatMap(({ entries }) => entries.map((one) => one.index))]),
    },
  });
  const append = (to: number, index: number, bytes = 1): Message => {
    const entries = [{ index, term: 1, type: EntryType.normal, data: new Uint8Array(bytes) }];
    return makeMessage(MessageType.append, to, { from: 1, term: 1, logTerm: 1, index: index - 1, entries });
  };
  const turn = (...messages: readonly Message[]): void => {
    for (const message of messages) outbox.enqueue(message);
    outbox.flush();
  };
  return { clock, sent, outbox, append, turn };
}

test('a learner receives the entries of several turns together, and a voter those of each turn at once', () => {
  const { clock, sent, append, turn } = make();
  for (let index = 2; index <= 5; index++) turn(append(2, index), append(3, index));
  assert.deepEqual(sent, [
    [2, 2],
    [2, 3],
    [2, 4],
    [2, 5],
  ]);
  clock.pass(10);
  assert.deepEqual(sent.slice(4), [[3, 2, 3, 4, 5]]);
  turn(append(3, 6));
  assert.equal(sent.length, 5, 'the next entries wait again');
  clock.pass(10);
  assert.deepEqual(sent.slice(5), [[3, 6]]);
  assert.equal(clock.pendingTimers, 0);
});

test('the answer to a read of a learner is sent at once, after the entries that the read needs', () => {
  const { sent, append, turn } = make();
  turn(append(3, 2));
  turn(makeMessage(MessageType.readIndexResponse, 3, { from: 1, term: 1, index: 2, context: 7 }));
  assert.deepEqual(sent, [[3, 2]]);
});

test('a node that waits gets its delayed messages at once, and the others do not', () => {
  const { sent, outbox, append, turn } = make();
  turn(append(3, 2), makeMessage(MessageType.append, 2, { from: 1, term: 1, logTerm: 1, index: 2, commit: 2 }));
  outbox.flushTo(2);
  assert.deepEqual(sent, [[2]]);
  for (const to of [2, 3, 4]) outbox.flushTo(to);
  assert.deepEqual(sent, [[2], [3, 2]]);
});

test('large entries and membership changes do not wait', () => {
  const { sent, outbox, append, turn } = make();
  turn(append(3, 2, 100_000));
  turn(append(3, 3));
  outbox.hasCommittedChange = true;
  turn();
  assert.deepEqual(sent, [
    [3, 2],
    [3, 3],
  ]);
});

test('a redundant acknowledgement waits for the next tick, and is dropped if a higher one is sent first', () => {
  const { outbox, turn } = make();
  const ack = (index: number): Message => makeMessage(MessageType.appendResponse, 2, { from: 1, term: 1, index });
  const tick = (): void => {
    outbox.tick();
    outbox.flush();
  };
  turn(ack(5));
  turn(ack(5));
  assert.equal(outbox.sentCount, 1);
  tick();
  assert.equal(outbox.sentCount, 2);
  turn(ack(5));
  outbox.enqueue(ack(6));
  outbox.flushTo(2);
  tick();
  assert.equal(outbox.sentCount, 3);
});
