import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import type { Member } from '#serf';
import { HandClock, turn } from '#testing';
import type { ForeignNode } from '../peers/peers.ts';
import { PoolMerger } from './pool-merger.ts';

function make() {
  const clock = new HandClock();
  const joined: string[] = [];
  const signals: AbortSignal[] = [];
  const state = { status: 'alive' as Member['status'], join: (): Promise<number> => Promise.resolve(1) };
  const serf = {
    member: (name: string) =>
      name === 'unknown'
        ? undefined
        : ({ address: name === 'v6' ? '::1' : `ip-${name}`, port: 9000, status: state.status } as Member),
    join: (addresses: readonly string[], { signal }: { signal?: AbortSignal } = {}) => {
      joined.push(...addresses);
      signals.push(signal!);
      return state.join();
    },
  };
  const merger = new PoolMerger(serf, clock, silentLogger);
  /** A node answers at the address of a member, with this name and gossip port. */
  const meet = (name: string, told: Partial<ForeignNode> = {}): void =>
    merger.mergeAt(name, { host: 'cache-1.local', port: 9000, name, ...told });
  return { clock, joined, signals, state, merger, meet };
}

test('only a node with the name of the missing member is contacted', () => {
  const { joined, state, merger, meet } = make();
  for (const status of ['alive', 'failed'] as const) {
    state.status = status;
    merger.mergeAt('a', undefined);
    for (const name of ['', 'b', 'A', 'a ']) for (const port of [9000, 9001]) meet('a', { name, port });
    meet('unknown', { name: 'a' });
  }
  assert.deepEqual(joined, []);
  meet('a');
  assert.deepEqual(joined, ['ip-a:9000'], 'and those before do not keep it waiting');
});

test('a node that gossip knows is contacted there at once, and again after five seconds at the earliest', async () => {
  const { clock, joined, meet } = make();
  for (const name of ['a', 'a', 'v6']) meet(name);
  assert.deepEqual(joined, ['ip-a:9000', '[::1]:9000']);
  await turn();
  clock.pass(4_999);
  meet('a');
  assert.equal(joined.length, 2);
  clock.pass(1);
  meet('a');
  assert.deepEqual(joined.slice(2), ['ip-a:9000']);
});

test('a node with a new gossip port is contacted there, after gossip has declared the old member dead', () => {
  const { joined, state, meet } = make();
  const told = { port: 9001 };
  meet('a', told);
  assert.deepEqual(joined, [], 'the name would be fought for');
  meet('b');
  meet('unknown', told);
  state.status = 'failed';
  meet('a', told);
  assert.deepEqual(joined, ['ip-b:9000', 'cache-1.local:9001', 'cache-1.local:9001']);
});

test('at most sixteen nodes are contacted in five seconds', async () => {
  const { clock, joined, meet } = make();
  for (let i = 0; i < 1_000; i++) meet(`n${i}`);
  assert.equal(joined.length, 16);
  await turn();
  assert.equal(clock.pendingTimers, 16);
  clock.pass(5_000);
  assert.equal(clock.pendingTimers, 0);
  for (let i = 0; i < 1_000; i++) meet(`n${i}`);
  assert.equal(joined.length, 32);
});

test('an attempt without a response ends after two seconds, and a refusal is not an error', async () => {
  const { clock, signals, state, meet } = make();
  state.join = () => new Promise(() => {});
  meet('silent');
  state.join = () => Promise.reject(new Error('refused'));
  meet('closed');
  await turn();
  clock.pass(1_999);
  assert.equal(signals[0]!.aborted, false);
  clock.pass(1);
  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, false],
  );
});

test('a stop ends all attempts, and no new ones start', async () => {
  const { clock, joined, signals, state, merger, meet } = make();
  state.join = () => new Promise(() => {});
  meet('a');
  merger.stop();
  meet('b');
  assert.deepEqual([joined.length, signals[0]!.aborted, clock.pendingTimers], [1, true, 0]);
});
