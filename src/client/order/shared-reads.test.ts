import assert from 'node:assert/strict';
import { test } from 'node:test';
import { maxBatchCalls, ReadLevel } from '#protocol';
import type { Call } from './call.ts';
import { SharedReads } from './shared-reads.ts';

const read = (names: string[], level?: ReadLevel) =>
  ({ method: 'getMany', names, level, isWrite: false }) as unknown as Call;
const write = (name: string) => ({ method: 'set', names: [name], isWrite: true }) as unknown as Call;
const sentCount = (...calls: Call[]): number => new SharedReads(calls).sentCalls.length;

test('reads share a result only if they have the same keys and level, and none of the keys is written', () => {
  assert.equal(sentCount(read(['a', 'b']), write('c'), read(['a', 'b'])), 2);
  assert.equal(sentCount(read(['a', 'b']), write('b'), read(['a', 'b'])), 3);
  assert.equal(sentCount(read(['a', 'b']), read(['a', 'c'])), 2);
  assert.equal(sentCount(read(['a']), read(['a', 'b'])), 2);
  assert.equal(sentCount(read(['a'], ReadLevel.local), read(['a'], ReadLevel.linearizable)), 2);
});

test('a result is shared by few enough reads that the limit of a response also limits its copies', () => {
  assert.equal(sentCount(...Array(maxBatchCalls).fill(read(['a']))), maxBatchCalls / 32);
});
