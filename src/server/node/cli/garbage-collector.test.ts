import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { collectorFlags } from './garbage-collector.ts';

test('a flag of the operator is not replaced, however it is spelled', () => {
  assert.deepEqual(collectorFlags(['--heap_growing_percent=20']), ['--no-allocation-site-pretenuring']);
  assert.deepEqual(collectorFlags(['--allocation-site-pretenuring', '--heap-growing-percent=0']), []);
});

test('this release of Node.js knows the flags', () => {
  const flags = collectorFlags([]);
  const { status, stderr } = spawnSync(process.execPath, [...flags, '-e', '0'], { encoding: 'utf8' });
  assert.deepEqual([flags.length >= 2, status, stderr], [true, 0, '']);
});
