import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemRandom } from '#base';
import { HandClock } from '#testing';
import { Seeker } from './seeker.ts';

test('a name with many addresses causes no memory leak warning', async (context) => {
  const warn = context.mock.method(process, 'emitWarning', () => {});
  const seeker = new Seeker({
    addresses: ['pods'],
    resolve: async () => Array.from({ length: 20 }, (_, i) => `127.0.0.1:${i + 1}`),
    join: async () => 'other',
    isSelf: () => false,
    isMember: () => false,
    onStop: () => {},
    clock: new HandClock(),
    random: systemRandom,
  });
  await seeker.start();
  seeker.stop();
  assert.equal(warn.mock.callCount(), 0);
});

test('a lost member replaces the periodic attempt, so no timer outlives the search', async () => {
  const clock = new HandClock();
  const seeker = new Seeker({
    addresses: ['service'],
    repeatMs: 60_000,
    resolve: async () => ['127.0.0.1:1'],
    join: async () => 'other',
    isSelf: () => false,
    isMember: () => false,
    onStop: () => {},
    clock,
    random: systemRandom,
  });
  await seeker.start();
  await new Promise(setImmediate);
  seeker.lost('127.0.0.1:1');
  assert.equal(clock.pendingTimers, 1);
  seeker.stop();
  assert.equal(clock.pendingTimers, 0);
});

test('a name is not reached while only some of its endpoints respond', async () => {
  const reached: string[] = [];
  const seeker = new Seeker({
    addresses: ['self', 'all'],
    resolve: async (address) => (address === 'self' ? ['10.0.0.1:1'] : ['10.0.0.1:1', '10.0.0.2:1']),
    join: () => Promise.reject(new Error('connection refused')),
    isSelf: (endpoint) => endpoint === '10.0.0.1:1',
    isMember: () => false,
    onReached: (address) => reached.push(address),
    onStop: () => {},
    clock: new HandClock(),
    random: systemRandom,
  });
  await seeker.start();
  seeker.stop();
  assert.deepEqual(reached, ['self']);
});
