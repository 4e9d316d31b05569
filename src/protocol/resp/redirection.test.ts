import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseRedirection } from './redirection.ts';

test('a redirection has a kind, a slot and an address, whose host may be empty or an IPv6 address', () => {
  assert.deepEqual(['MOVED 3999 10.0.0.2:6381', 'ASK 0 :6380', 'MOVED 16383 ::1:7000'].map(parseRedirection), [
    { kind: 'MOVED', slot: 3999, host: '10.0.0.2', port: 6381 },
    { kind: 'ASK', slot: 0, host: '', port: 6380 },
    { kind: 'MOVED', slot: 16383, host: '::1', port: 7000 },
  ]);
});

test('an error that only resembles a redirection is not parsed', () => {
  for (const message of ['ERR MOVED 1 h:1', 'MOVED 1 h', 'MOVED h:1', 'ASK 1 h:1 script: on line 1'])
    assert.equal(parseRedirection(message), undefined, message);
});
