import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemRandom } from '@dcache/base';
import { HandClock } from '@dcache/testing';
import { Seeker } from './seeker.js';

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
