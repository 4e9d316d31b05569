import assert from 'node:assert/strict';
import { test } from 'node:test';
import { resolveOptions } from './resolved-options.ts';

test('discovery needs a backup and a secret, but neither listen nor expect', () => {
  const valid = { discovery: 'backup', backup: 'file:///backup', secret: 's'.repeat(16) } as const;
  const resolve = (changes: object) => resolveOptions({ ...valid, ...changes }, false);
  assert.equal(resolve({ advertise: 'web', peers: 'old:7946' }).discovery, 'backup');
  assert.equal(resolve({ discovery: '', backup: '' }).discovery, undefined);
  assert.throws(() => resolve({ backup: '' }), /discovery requires \S*backup/);
  assert.throws(() => resolve({ secret: undefined }), /discovery requires a \S*secret/);
  assert.throws(() => resolve({ discovery: true }), /must be 'backup'/);
  assert.throws(() => resolve({ expect: 3 }), /cannot be used with \S*expect/);
});
