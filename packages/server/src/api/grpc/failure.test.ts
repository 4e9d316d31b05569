import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nameFailure } from './failure.js';

test('after its deadline, the message of a write says that it may have been applied, and that of a read does not', () => {
  const late = { code: 4, fault: 'unfinished', details: 'the deadline has passed' } as const;
  assert.equal(
    nameFailure(late, '/pb.Cache/Set').details,
    'the deadline has passed; the write may or may not have been applied',
  );
  assert.equal(nameFailure(late, '/pb.Cache/Get').details, late.details);
});
