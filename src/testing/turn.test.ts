import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn } from './turn.ts';

test('after a turn, all pending callbacks have run, and those that they scheduled', async () => {
  const ran: string[] = [];
  setImmediate(() => {
    ran.push('first');
    setImmediate(() => ran.push('put off'));
  });
  await turn();
  assert.deepEqual(ran, ['first', 'put off']);
});
