import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { Network } from '../test/network.ts';
import { MessageType } from './message.ts';

/** Node 1 leads the voters 1, 2 and 3. Node 4 is a learner. */
function make() {
  const network = new Network([1, 2, 3], {}, [4]);
  network.elect(1);
  const propose = (text: string): void => {
    network.node(1).propose(utf8(text));
    network.settle();
  };
  /** Node 4 gets entries from node 2. */
  const learn = (): boolean => {
    const { term, lastIndex: index, lastTerm: logTerm } = network.node(4).status();
    const message = network.node(2).entriesAfter(4, { term, index, logTerm }, 1_000);
    return message !== undefined && message !== 'none' && network.node(4).learn(message);
  };
  const appendsToLearner = (): number =>
    network.sent.filter(({ type, to }) => type === MessageType.append && to === 4).length;
  return { network, propose, learn, appendsToLearner };
}

test('a learner with a source gets the log from it, and the leader sends it no entries', () => {
  const { network, propose, learn, appendsToLearner } = make();
  network.node(1).foundSource(4);
  const before = appendsToLearner();
  propose('a');
  propose('b');
  assert.equal(appendsToLearner(), before);
  // The source learns the commit index with the next heartbeat.
  network.tick(1);
  assert.equal(learn(), true);
  network.settle();
  assert.deepEqual(network.entries(4), network.entries(1));
  assert.deepEqual(network.host(4).applied, ['a', 'b']);
  assert.equal(
    network
      .node(1)
      .status()
      .peers.find(({ id }) => id === 4)?.matchIndex,
    network.node(1).status().lastIndex,
  );
  network.tick(20);
  assert.equal(appendsToLearner(), before);
});

test('if the source fails, the leader sends the entries itself after a few heartbeats', () => {
  const { network, propose } = make();
  network.node(1).foundSource(4);
  propose('a');
  assert.deepEqual(network.host(4).applied, []);
  network.tick(5);
  assert.deepEqual(network.host(4).applied, ['a']);
});

test('only committed entries are given, and only to a learner of the same term whose log matches', () => {
  const { network, propose } = make();
  propose('a');
  network.tick(1);
  const { term, lastIndex: index, lastTerm: logTerm } = network.node(2).status();
  const ask = (position: object) => network.node(2).entriesAfter(4, { term, index, logTerm, ...position }, 1_000);
  assert.equal(ask({}), 'none');
  assert.equal(ask({ index: index - 1, logTerm: logTerm + 1 }), undefined);
  assert.equal(ask({ index: index - 1, term: term + 1 }), undefined);
  network.isolate(1, 3, 4);
  network.lose(MessageType.appendResponse);
  network.node(1).propose(utf8('uncommitted'));
  network.settle();
  assert.equal(network.node(2).status().lastIndex, index + 1);
  assert.equal(ask({}), 'none');
});

test('a voter does not accept entries from another node than its leader', () => {
  const { network, propose } = make();
  network.isolate(3);
  propose('a');
  network.tick(1, [1, 2, 4]);
  const { term, lastIndex: index, lastTerm: logTerm } = network.node(3).status();
  const message = network.node(2).entriesAfter(3, { term, index, logTerm }, 1_000);
  assert.ok(message !== undefined && message !== 'none');
  assert.equal(network.node(3).learn(message), false);
});

test('a learner that reads gets the newest entries from the leader at once', () => {
  const { network, propose } = make();
  network.node(1).foundSource(4);
  propose('a');
  network.node(4).readIndex(7);
  network.settle();
  assert.deepEqual(network.host(4).applied, ['a']);
  assert.equal(network.host(4).reads.length, 1);
});
