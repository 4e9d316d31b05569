import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proofOf } from '#base/local-nodes';
import { assessOwnership } from './node-evidence.ts';

test('the working directory is no proof if the shell has another secret', () => {
  const place = { address: '127.0.0.1:1', questions: { port: 1, key: 'key' } };
  const inMemory = { dataDir: undefined, backup: undefined };
  const node = { ...place, ...inMemory, pid: 1, cwd: process.cwd(), proofs: [proofOf('production', place)] };
  assert.equal(assessOwnership(node, { ...inMemory, secret: 'production' }), 'proven');
  assert.equal(assessOwnership(node, { ...inMemory, secret: 'staging' }), 'possible');
});
