import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cgroupBytes } from './cgroup.ts';

function limitOf(groups: string, files: Record<string, string>, reportedBytes = 0): number {
  const read = (path: string): string =>
    path === '/proc/self/cgroup' ? groups : (files[path.replace('/sys/fs/cgroup/', '')] ?? '');
  return cgroupBytes(read, reportedBytes);
}

test('on cgroup v2, the lowest limit of the group and its ancestors counts', () => {
  const files = { 'a/b/memory.max': 'max\n', 'a/memory.max': '500\n', 'other/memory.max': '1\n' };
  assert.equal(limitOf('0::/a/b\n', files), 500);
  assert.equal(limitOf('0::/a/b\n', { ...files, 'a/b/memory.high': '400\n' }), 400);
  assert.equal(limitOf('0::/\n', { 'memory.max': '300\n' }), 300);
});

test('on cgroup v1, a reservation is no limit, but that of a hidden ancestor is', () => {
  const groups = '5:cpu:/\n4:memory:/docker/1f\n0::/\n';
  const files = { 'memory/memory.limit_in_bytes': '900\n', 'memory/memory.soft_limit_in_bytes': '128\n' };
  assert.equal(limitOf(groups, files, 128), 900);
  assert.equal(limitOf(groups, { ...files, 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 700\n' }, 128), 700);
});

test('without readable files, the value of the runtime counts', () => {
  assert.equal(limitOf('', {}, 256), 256);
  assert.equal(limitOf('', {}), Number.POSITIVE_INFINITY);
});
