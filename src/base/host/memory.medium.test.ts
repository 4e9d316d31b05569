import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { totalmem } from 'node:os';
import { test } from 'node:test';

test('a small machine limits the host, and a full heap counts only after it was claimed', () => {
  const source = `
    import { claimHeap, currentHost, hasHeapRoom } from '${new URL('./memory.ts', import.meta.url)}';
    process.getBuiltinModule('node:os').totalmem = () => 32e6;
    globalThis.fixture = new Array(2e6).fill(0.5);
    const isSharedFree = hasHeapRoom();
    claimHeap();
    console.log(JSON.stringify([currentHost().memoryBytes, isSharedFree, hasHeapRoom()]));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', source], { encoding: 'utf8' });
  assert.deepEqual(JSON.parse(output), [32e6, true, false]);
});

test('a heap limit in percent counts like the same limit in MiB', () => {
  const source = `import('${new URL('./memory.ts', import.meta.url)}').then((m) => console.log(m.currentHost().heapBytes))`;
  const heapBytesWith = (...flags: string[]): number =>
    Number(execFileSync(process.execPath, [...flags, '-e', source], { encoding: 'utf8' }));
  const mib = 1_048_576;
  const percent = ((100 * 80.5 * mib) / Math.min(totalmem(), process.constrainedMemory() || Infinity)).toFixed(6);
  assert.equal(heapBytesWith('--max-old-space-size=80'), 80 * mib);
  assert.equal(heapBytesWith(`--max-old-space-size-percentage=${percent}`, '--max-old-space-size=50'), 80 * mib);
  assert.equal(heapBytesWith('--max_old_space_size_percentage', percent), 80 * mib);
});
