import assert from 'node:assert/strict';
import { pbkdf2, pbkdf2Sync } from 'node:crypto';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { onlyInFullRun, onlyOnLinux } from '#testing';
import { threadCpuMs } from './thread-cpu.ts';

const work = ['password', 'salt', 300_000, 32, 'sha256'] as const;

test('the work of this thread counts, and that of others does not', {
  skip: onlyOnLinux || onlyInFullRun,
}, async () => {
  const startMs = threadCpuMs();
  pbkdf2Sync(...work);
  const ownMs = threadCpuMs() - startMs;
  await promisify(pbkdf2)(...work);
  assert.ok(threadCpuMs() - startMs < 1.5 * ownMs);
});
