import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Metadata, type ServiceError, status } from '@grpc/grpc-js';
import type { CallFailure } from '#grpc/client';
import { toFailure } from './errors.ts';
import { finalError } from './final-error.ts';

function failure(code: status, details: string, told?: string) {
  const metadata = new Metadata();
  if (told) metadata.set('dcache-error', told);
  const { kind, error, isLinkDown } = toFailure({ code, details, metadata } as ServiceError, 'h:1');
  return [kind, error.code, isLinkDown];
}

test('a call counts as not done only if the transport knows that it was not processed', () => {
  const outcome = (code: status, isUnprocessed: boolean): unknown[] => {
    const { kind, error, isLinkDown } = toFailure({ code, details: 'x', isUnprocessed }, 'h:1');
    return [kind, error.code, isLinkDown];
  };
  assert.deepEqual(outcome(status.UNAVAILABLE, true), ['undone', 'unavailable', false]);
  assert.deepEqual(outcome(status.UNAVAILABLE, false), ['unknown', 'unavailable', true]);
  assert.deepEqual(outcome(status.DEADLINE_EXCEEDED, true), ['undone', 'timeout', true]);
  assert.deepEqual(outcome(status.DEADLINE_EXCEEDED, false), ['unknown', 'timeout', true]);
  for (const code of [status.CANCELLED, status.INTERNAL, status.UNKNOWN])
    assert.deepEqual(outcome(code, false), ['unknown', 'internal', false]);
  // A gRPC proxy may pass on the words of its own library.
  assert.deepEqual(failure(status.UNAVAILABLE, 'No connection established'), ['unknown', 'unavailable', true]);
});

test('a response that no gRPC server would send has the reason not-grpc, but temporary errors of a proxy do not', () => {
  const reason = (httpStatus: number, code = status.UNKNOWN, contentType?: string): unknown[] => {
    const error: CallFailure = { code, details: 'x', http: { status: httpStatus, contentType } };
    const { kind, isUnreached, fault } = toFailure(error, 'h:1');
    return [kind, isUnreached ?? false, fault?.reason, fault?.isPermanent];
  };
  assert.deepEqual(reason(404, status.UNIMPLEMENTED), ['unknown', true, 'not-grpc', true]);
  assert.deepEqual(reason(401, status.UNAUTHENTICATED), ['unknown', true, 'not-grpc', true]);
  for (const http of [301, 302, 307]) assert.deepEqual(reason(http), ['unknown', true, 'not-grpc', true]);
  for (const type of ['text/html', 'text/plain; charset=utf-8', 'application/json'])
    assert.deepEqual(reason(200, status.UNKNOWN, type), ['unknown', true, 'not-grpc', true], type);
  for (const type of ['application/grpc', 'application/grpc+proto', undefined])
    assert.deepEqual(reason(200, status.UNKNOWN, type), ['unknown', true, 'not-grpc', true], type);
  for (const http of [408, 429, 502, 503, 504])
    for (const type of ['text/html', undefined])
      assert.deepEqual(reason(http, status.UNAVAILABLE, type), ['unknown', false, undefined, undefined], `${http}`);
});

test("the server's own error code has priority over the status", () => {
  assert.deepEqual(failure(status.UNAVAILABLE, 'x', 'no-leader'), ['undone', 'unavailable', false]);
  assert.deepEqual(failure(status.UNAVAILABLE, 'x', 'stopping'), ['undone', 'unavailable', true]);
  assert.deepEqual(failure(status.UNAVAILABLE, 'x', 'not-leader'), ['undone', 'not-leader', false]);
  assert.deepEqual(failure(status.DEADLINE_EXCEEDED, 'x', 'timeout'), ['undone', 'timeout', false]);
  assert.deepEqual(failure(status.DEADLINE_EXCEEDED, 'x', 'unknown-outcome'), ['unknown', 'unknown-outcome', false]);
  assert.deepEqual(failure(status.ABORTED, 'x', 'session-expired'), ['session-expired', 'unknown-outcome', false]);
  assert.deepEqual(failure(status.RESOURCE_EXHAUSTED, 'x', 'full'), ['final', 'full', false]);
  assert.deepEqual(failure(status.INVALID_ARGUMENT, 'x', 'too-large'), ['final', 'too-large', false]);
  assert.deepEqual(failure(status.FAILED_PRECONDITION, 'x', 'a code of tomorrow'), [
    ...['final', 'precondition-failed', false],
  ]);
});

test("a message above the transport's limit is too-large, and an unknown method is unsupported", () => {
  assert.deepEqual(failure(status.RESOURCE_EXHAUSTED, 'Received message larger than max (8 vs 4)'), [
    ...['final', 'too-large', false],
  ]);
  assert.deepEqual(failure(status.RESOURCE_EXHAUSTED, 'a message above 100 bytes, the most that is allowed'), [
    ...['final', 'too-large', false],
  ]);
  const named = { code: status.RESOURCE_EXHAUSTED, details: 'a message above 100 bytes', metadata: new Metadata() };
  named.metadata.set('dcache-error', 'too-large');
  const { kind, error } = toFailure(named as ServiceError, 'h:1');
  assert.deepEqual([kind, error.code], ['final', 'too-large']);
  assert.match(error.message, /^h:1: .*a message above 100 bytes.*--max-value-bytes/);
  assert.deepEqual(failure(status.UNIMPLEMENTED, 'there is no method', 'method-not-allowed'), [
    ...['final', 'unsupported', false],
  ]);
  const older = { code: status.UNIMPLEMENTED, details: 'there is no method /dcache.v1.Cache/Touch' } as ServiceError;
  assert.match(toFailure(older, 'h:1').error.message, /^h:1: .* support Touch .* earlier version; upgrade every node/);
  assert.deepEqual(failure(status.UNIMPLEMENTED, 'The server does not implement it'), ['final', 'unsupported', false]);
});

test('the reason in the metadata decides, and not the words of a server', () => {
  const told = (code: string, details: string, reason?: string): string => {
    const metadata = new Metadata();
    metadata.set('dcache-error', code);
    if (reason) metadata.set('dcache-reason', reason);
    const failed = toFailure({ code: status.DEADLINE_EXCEEDED, details, metadata } as ServiceError, 'h:1');
    const error = finalError(failed, 'stamped', failed.kind === 'unknown', 'h:1');
    return `${error.reason ?? error.code} ${error.message}`;
  };
  assert.equal(told('timeout', 'no quorum', 'no-leader'), 'no-leader h:1: no quorum');
  assert.equal(told('timeout', 'the leader did not begin', 'too-late'), 'no-answer h:1: the leader did not begin');
  assert.equal(told('timeout', 'late', 'unfinished'), 'no-answer h:1: late; nothing was written');
  assert.equal(told('unknown-outcome', 'perhaps applied', 'unfinished'), 'unknown-outcome h:1: perhaps applied');
  assert.match(told('method-not-allowed', '/dcache.v1.Cache/Touch is unknown'), /support Touch .* earlier version/);
});

test('a node without gRPC counts as unreachable for good, so that a call does not wait for its timeout', () => {
  const metadata = new Metadata();
  metadata.set('dcache-error', 'not-ready');
  metadata.set('dcache-reason', 'grpc-disabled');
  const refusal = { code: status.UNAVAILABLE, details: 'this node does not serve gRPC', metadata };
  const { kind, isUnreached, fault, error } = toFailure(refusal as ServiceError, 'h:1');
  assert.deepEqual([kind, isUnreached, fault?.isPermanent], ['undone', true, true]);
  assert.deepEqual([error.reason, error.message], ['grpc-disabled', 'h:1 does not serve gRPC']);
});

test('no status without the error code of a dcache server proves that a write was not applied', () => {
  for (let code = 1; code <= 16; code++) {
    const failed = toFailure({ code, details: 'from a proxy' }, 'h:1');
    assert.equal(finalError(failed, 'stamped', false, 'h:1').code, 'unknown-outcome', `status ${code}`);
  }
});
