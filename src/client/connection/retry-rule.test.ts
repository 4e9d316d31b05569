import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientError, type ClientErrorCode, type Failure } from '../errors/errors.ts';
import type { CallKind } from '../errors/final-error.ts';
import { decideRetry, type RetryAction, type RetryFacts } from './retry-rule.ts';

const doubt = { mayBeApplied: true };
const contact = (elapsedMs: number, hasTriedAll: boolean, isMisconfigured = false) => ({
  firstContact: { elapsedMs, hasTriedAll, isMisconfigured },
});

const table: [CallKind, Failure['kind'], Partial<RetryFacts> & { code?: ClientErrorCode }, RetryAction][] = [
  ['read', 'unknown', doubt, 'retry'],
  ['read', 'final', {}, 'fail'],
  ['read', 'final', { ...doubt, code: 'busy' }, 'fail'],
  ['read', 'undone', { leftMs: 0.5 }, 'fail'],
  ['read', 'undone', { isStopped: true }, 'fail'],
  ['read', 'undone', contact(999, true), 'retry'],
  ['read', 'undone', contact(1_000, false), 'retry'],
  ['read', 'undone', contact(1_000, true), 'no-server'],
  ['read', 'undone', { ...contact(1_000, true), isStopped: true }, 'fail'],
  ['prepare', 'unknown', { ...doubt, ...contact(0, true, true) }, 'no-server'],
  ['prepare', 'session-expired', doubt, 'new-session'],
  ['stamped', 'unknown', doubt, 'retry'],
  ['stamped', 'undone', { leftMs: 49 }, 'fail'],
  ['stamped', 'undone', { ...doubt, leftMs: 49 }, 'retry'],
  ['stamped', 'final', { code: 'busy' }, 'fail'],
  ['stamped', 'final', { ...doubt, code: 'busy' }, 'retry'],
  ['stamped', 'final', { ...doubt, code: 'forbidden' }, 'fail'],
  ['stamped', 'session-expired', {}, 'new-session'],
  ['stamped', 'session-expired', doubt, 'fail'],
  ['once', 'undone', {}, 'retry'],
  ['once', 'undone', { leftMs: 499 }, 'fail'],
  ['once', 'undone', { attemptMs: 4_000 }, 'fail'],
  ['once', 'unknown', doubt, 'fail'],
  ['once', 'unknown', { ...doubt, ...contact(0, true, true) }, 'fail'],
];

for (const [repeat, kind, facts, expected] of table)
  test(`a ${repeat} call with the failure ${kind} and ${JSON.stringify(facts)} leads to ${expected}`, () => {
    const failure = { kind, isLinkDown: false, error: new ClientError(facts.code ?? 'unavailable', '') };
    const usual = { mayBeApplied: false, isStopped: false, leftMs: 5_000, attemptMs: 1 };
    assert.equal(decideRetry({ callKind: repeat, failure, ...usual, ...facts }), expected);
  });
