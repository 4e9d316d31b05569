import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { DcacheError, type ErrorCode } from '#protocol';
import { withErrorTrailers } from './failure.ts';
import { toServiceError } from './unary.ts';

test('after its deadline, the message of a write says that it may have been applied, and that of a read does not', () => {
  const late = { code: 4, fault: 'unfinished', details: 'the deadline has passed' } as const;
  assert.equal(
    withErrorTrailers(late, '/pb.Cache/Set').details,
    'the deadline has passed; the write may or may not have been applied',
  );
  assert.equal(withErrorTrailers(late, '/pb.Cache/Get').details, late.details);
});

test('the trailers have the reason of a timeout or an unknown outcome, whatever the message is', () => {
  for (const fault of ['too-late', 'unfinished'] as const)
    for (const path of ['/pb.Cache/Set', '/pb.Cache/Get'])
      assert.equal(withErrorTrailers({ code: 4, fault }, path).metadata?.getMap()['dcache-reason'], fault);
  const ofHandler = (code: ErrorCode): unknown =>
    toServiceError(new DcacheError(code, 'any text'), silentLogger).metadata.get('dcache-reason')[0];
  assert.equal(ofHandler('timeout'), 'no-leader');
  assert.equal(ofHandler('session-expired'), 'unfinished');
  assert.equal(ofHandler('not-found'), undefined);
});
