import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CallCaller } from './call-caller.ts';

test('a check after an outage counts for all calls of its connection, and for no others', () => {
  const connection = {};
  new CallCaller({ cancelled: false, connection }).checkedAtMs = 7;
  assert.equal(new CallCaller({ cancelled: false, connection }).checkedAtMs, 7);
  assert.equal(new CallCaller({ cancelled: false, connection: {} }).checkedAtMs, Number.NEGATIVE_INFINITY);
});
