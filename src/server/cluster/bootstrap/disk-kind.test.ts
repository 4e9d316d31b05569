import assert from 'node:assert/strict';
import { test } from 'node:test';
import { diskKindOf } from './disk-kind.ts';

const onDisk = { inMemory: false, isForOneBoot: false };

test('the root file system is no volume, nor is a directory that is missing', () => {
  assert.equal(diskKindOf(onDisk, '/'), 'directory');
  assert.equal(diskKindOf(onDisk, '/no/such/directory'), 'directory');
});

test('a mounted file system is a volume', { skip: process.platform !== 'linux' && 'needs /proc' }, () => {
  assert.equal(diskKindOf(onDisk, '/proc'), 'volume');
});

test('a log that does not outlast its node has no kind of disk', () => {
  assert.equal(diskKindOf({ ...onDisk, inMemory: true }, '/'), undefined);
  assert.equal(diskKindOf({ ...onDisk, isForOneBoot: true }, '/'), undefined);
});
