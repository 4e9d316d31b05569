import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientError } from '../errors/errors.ts';
import { explainError } from './advice.ts';

const late = new ClientError('unavailable', 'h:1 did not respond in time', { reason: 'no-answer' });

test('after a call with a very short timeout, the message names the timeout and does not suggest another address', () => {
  assert.equal(
    explainError(late, 5),
    'h:1 did not respond in time; --timeout is only 5 ms; durations without a unit are in milliseconds [no-answer]',
  );
  assert.match(
    explainError(late, 10_000),
    /^h:1 did not respond in time; --addr must be a server's RPC port[^;]* \[no-answer\]$/,
  );
  assert.match(
    explainError(new ClientError('timeout', 'h:1: no response in time'), 5),
    /--timeout is only 5 ms.*\[timeout\]$/,
  );
  const refused = new ClientError('unavailable', 'h:1 refused the connection', { reason: 'refused' });
  assert.doesNotMatch(explainError(refused, 5), /--timeout/);
});

test('every message contains its code, even if the exit code is sufficient', () => {
  for (const code of ['not-found', 'precondition-failed', 'internal'] as const)
    assert.equal(explainError(new ClientError(code, 'so it is'), 10_000), `so it is [${code}]`);
});
