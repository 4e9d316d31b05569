import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import {
  type Entry,
  EntryType,
  type Message,
  MessageType,
  makeAcknowledgement,
  makeAppend,
  makeMessage,
} from '../core/message.ts';
import { coalesce } from './coalesce.ts';

const unlimited = Number.POSITIVE_INFINITY;

function entry(index: number, term = 2): Entry {
  return { index, term, type: EntryType.normal, data: utf8(`e${index}`) };
}

/** An append from node 1, the leader of term 2, to node 2, with `entries` after `index`. */
function append(index: number, entries: readonly Entry[], commit = 0, logTerm = 2): Message {
  return makeAppend(2, 1, 2, logTerm, index, commit, entries);
}

test('consecutive appends become one with all entries and the last commit index', () => {
  const messages = [append(4, [entry(5)], 3), append(5, [entry(6), entry(7)], 3), append(7, [], 5)];
  assert.deepEqual(coalesce(messages, unlimited), [append(4, [entry(5), entry(6), entry(7)], 5)]);
});

test('appends are not combined if there is a gap, an overlap, another term or a lower commit index', () => {
  for (const [first, second] of [
    [append(4, [entry(5)]), append(6, [entry(7)])],
    [append(4, [entry(5)]), append(4, [entry(5)])],
    [append(4, [entry(5)]), append(5, [entry(6)], 0, 1)],
    [append(4, [entry(5)], 4), append(5, [entry(6)], 3)],
    [append(4, [entry(5)]), { ...append(5, [entry(6)]), term: 3 }],
    [append(4, [entry(5)]), { ...append(5, [entry(6)]), from: 3 }],
  ] as const) {
    const messages = [first, second];
    assert.equal(coalesce(messages, unlimited), messages);
  }
});

test('combined appends stay within the limit, and a larger append stays separate', () => {
  const messages = [4, 5, 6, 7].map((index) => append(index, [entry(index + 1)]));
  const counts = (maxBytes: number): number[] => coalesce(messages, maxBytes).map(({ entries }) => entries.length);
  assert.deepEqual(counts(20), [2, 2]);
  assert.deepEqual(counts(1), [1, 1, 1, 1]);
});

test('only the last of several acknowledgements remains, but a rejection and later messages are kept', () => {
  const refusal = makeMessage(MessageType.appendResponse, 1, { from: 2, term: 2, index: 9, reject: true });
  const acknowledgement = (index: number, term = 2): Message => makeAcknowledgement(1, 2, term, index);
  assert.deepEqual(
    coalesce(
      [acknowledgement(5), acknowledgement(6), acknowledgement(6), refusal, acknowledgement(7), acknowledgement(8, 3)],
      unlimited,
    ),
    [acknowledgement(6), refusal, acknowledgement(7), acknowledgement(8, 3)],
  );
});

test('only adjacent messages are combined, so their order does not change', () => {
  const heartbeat = makeMessage(MessageType.heartbeat, 2, { from: 1, term: 2 });
  const messages = [append(4, [entry(5)]), heartbeat, append(5, [entry(6)])];
  assert.equal(coalesce(messages, unlimited), messages);
});
