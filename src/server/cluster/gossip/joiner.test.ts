import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import type { JoinReason, SeekOptions } from '#serf';
import { HandClock, turn } from '#testing';
import { Joiner } from './joiner.ts';

const [a, b] = ['127.0.0.1:9000', '[::1]:9001'];

function make(addresses: { host: string; port: number }[]) {
  const clock = new HandClock();
  const said = { warn: [] as string[], info: [] as string[] };
  const searches: { addresses: readonly string[]; options: SeekOptions; isStarted: boolean; isStopped: boolean }[] = [];
  const serf = {
    seek: (names: readonly string[], options: SeekOptions = {}) => {
      const search = { addresses: names, options, isStarted: false, isStopped: false };
      searches.push(search);
      return {
        start: async () => {
          search.isStarted = true;
          return [];
        },
        stop: () => {
          search.isStopped = true;
        },
      };
    },
  };
  const logger = {
    ...silentLogger,
    warn: (fields: object, message: string) => void said.warn.push(`${JSON.stringify(fields)} ${message}`),
    info: (fields: object, message: string) => void said.info.push(`${JSON.stringify(fields)} ${message}`),
  };
  return {
    clock,
    said,
    searches,
    joiner: new Joiner(serf, addresses, clock, logger),
    fail: (address: string, fault: string, reason?: JoinReason) =>
      searches[0]!.options.onFault!(address, fault, reason),
    find: (address: string, who: 'other' | 'self' = 'other') => searches[0]!.options.onFound!(address, who),
  };
}

const two = [
  { host: '127.0.0.1', port: 9000 },
  { host: '::1', port: 9001 },
];

test('without addresses there is no search, and answers returns false', async () => {
  const { clock, searches, joiner } = make([]);
  joiner.start();
  const decision = joiner.tryJoin(300);
  clock.pass(300);
  assert.equal(await decision, false);
  assert.deepEqual([searches, clock.pendingTimers], [[], 0]);
});

test('one search for all addresses starts, with pauses from half a second to one, and ends with a stop', async () => {
  const { searches, joiner } = make([...two, two[0]!]);
  joiner.start();
  joiner.start();
  void joiner.tryJoin(1);
  assert.equal(searches.length, 1);
  const [{ addresses, options, isStarted }] = searches as [(typeof searches)[0]];
  assert.deepEqual([addresses, isStarted], [[a, b], true]);
  const { again, tryMs, firstWaitMs, lastWaitMs } = options;
  assert.deepEqual(
    { again, tryMs, firstWaitMs, lastWaitMs },
    { again: true, tryMs: 5_000, firstWaitMs: 500, lastWaitMs: 1_000 },
  );
  assert.equal(searches[0]!.isStopped, false);
  joiner.stop();
  assert.equal(searches[0]!.isStopped, true);
});

test('after a stop, no new search starts', async () => {
  const { searches, joiner } = make(two);
  joiner.stop();
  joiner.start();
  assert.equal(await joiner.tryJoin(1_000), false);
  assert.deepEqual(searches, []);
});

test('an address that never answers does not delay a decision, and a response ends the wait', async () => {
  const { clock, joiner, find } = make(two);
  const decided: (boolean | string)[] = [];
  const ask = (withinMs: number): void => void joiner.tryJoin(withinMs).then((isAnswered) => decided.push(isAnswered));
  ask(3_000);
  clock.pass(2_999);
  await turn();
  assert.deepEqual(decided, []);
  clock.pass(1);
  await turn();
  assert.deepEqual(decided, [false]);
  ask(3_000);
  find(b, 'self');
  await turn();
  assert.deepEqual(decided, [false], 'this member itself is nobody');
  find(a);
  await turn();
  assert.deepEqual(decided, [false, true]);
  ask(3_000);
  await turn();
  assert.deepEqual([decided, clock.pendingTimers], [[false, true, true], 0]);
});

test('a stop ends the wait for a response', async () => {
  const { clock, joiner } = make(two);
  const decision = joiner.tryJoin(3_000);
  joiner.stop();
  assert.equal(await decision, false);
  assert.equal(clock.pendingTimers, 0);
});

test('each error is logged once in one line with correct times, and so is the first response', () => {
  const { said, joiner, fail, find } = make(two);
  joiner.start();
  const faults = [`${a}: connect ECONNREFUSED`, `${a}: connect EHOSTUNREACH`];
  fail(a, faults[0]!);
  assert.deepEqual([said.warn, joiner.fault], [[], undefined], 'the other may answer');
  fail(b, `${b} did not answer within 5000 ms`);
  for (let i = 0; i < 10; i++) fail(a, faults[i > 4 ? 1 : 0]!);
  const line = (fault: string): string =>
    `{"waitsForPeers":true} cannot reach any peer at ${a}, ${b}; retrying about every 1 s (${fault}; ${b} did not answer within 5000 ms)`;
  assert.deepEqual(said.warn, faults.map(line));
  assert.equal(joiner.fault, `${faults[1]}; ${b} did not answer within 5000 ms`);
  assert.deepEqual(said.info, []);
  find(b);
  assert.equal(said.info[0], `{} reached a peer at ${a}, ${b}`);
  assert.equal(joiner.fault, undefined);
});

test("while others answer, a missing address is logged once per error, even if it answers in between; the node's own address is not", () => {
  const { said, joiner, fail, find } = make(two);
  joiner.start();
  fail(a, 'refused');
  find(b);
  fail(a, 'refused');
  const line = (fault: string): string =>
    `{"address":"${a}","fault":"${fault}"} failed to join a node at this address; retrying`;
  assert.deepEqual([said.warn, said.info], [[], [line('refused')]]);
  for (let i = 0; i < 10; i++) {
    find(a);
    fail(a, i % 2 === 0 ? 'refused' : 'silent');
  }
  assert.deepEqual(said.info, [line('refused'), line('silent')], 'two places behind one name, of which one is down');
  for (let i = 0; i < 40; i++) fail(a, `fault ${i}`);
  assert.equal(said.info.length, 8, 'faults that are always new are not said for ever');
  const { length } = said.info;
  find(b, 'self');
  assert.equal(said.info.length, length);
});

test('a node whose only address is its own logs this and waits', () => {
  const { said, joiner, find } = make([two[0]!]);
  joiner.start();
  find(a, 'self');
  assert.match(
    said.warn[0]!,
    /cannot reach any peer at 127\.0\.0\.1:9000; .*\(127\.0\.0\.1:9000: this is this node's own address\)$/,
  );
  assert.equal(joiner.fault, `${a}: this is this node's own address`);
});

test('if the stream is closed without a response, the error names the probable reason', () => {
  const { said, joiner, fail } = make([two[0]!]);
  joiner.start();
  fail(a, `${a} hung up without a response`, 'closed');
  assert.match(
    said.warn[0]!,
    /use the port of the other node's --addr, not its --rpc-port, and the same --encrypt key/,
  );
});

test('the number of different logged errors is limited', () => {
  const { said, joiner, fail } = make([two[0]!]);
  joiner.start();
  for (let i = 0; i < 40; i++) fail(a, `fault ${i}`);
  assert.equal(said.warn.length, 8);
});
