import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RaftError } from '#raft';
import { packError, unpackError } from './packed-error.ts';

test('an error keeps its class, stack, code and causes between threads', () => {
  const cause = Object.assign(new RangeError('no space'), { code: 'ENOSPC', retry: () => {} });
  const error = new RaftError('disk-full', 'the disk is full', { cause });
  cause.cause = error;
  const copy = unpackError(structuredClone(packError(error))) as RaftError;
  assert.deepEqual(
    [copy.constructor.name, copy.name, copy.code, copy.stack],
    ['RaftError', error.name, 'disk-full', error.stack],
  );
  assert.ok(copy.cause instanceof RangeError);
  assert.deepEqual([copy.cause.stack, { ...copy.cause }], [cause.stack, { code: 'ENOSPC' }]);
});
