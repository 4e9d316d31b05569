import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

test('a small machine limits the host, and a full heap counts only after it was claimed', () => {
  const source = `
    import { claimHeap, currentHost, hasHeapRoom } from '${new URL('./memory.js', import.meta.url)}';
    process.getBuiltinModule('node:os').totalmem = () => 32e6;
    globalThis.fixture = new Array(2e6).fill(0.5);
    const isSharedFree = hasHeapRoom();
    claimHeap();
    console.log(JSON.stringify([currentHost().memoryBytes, isSharedFree, hasHeapRoom()]));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', source], { encoding: 'utf8' });
  assert.deepEqual(JSON.parse(output), [32e6, true, false]);
});
