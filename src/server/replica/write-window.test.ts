import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WriteWindow } from './write-window.ts';

test('writes above the window wait in their order, and one that exceeds it starts alone', () => {
  const started: number[] = [];
  const window = new WriteWindow<{ bytes: number }>(10, ({ bytes }) => started.push(bytes));
  for (const bytes of [4, 5, 6, 1, 30, 2]) window.add({ bytes });
  for (const [ended, next] of [
    [4, [4, 5]],
    [5, [6, 1]],
    [6, []],
    [1, [30]],
    [30, [2]],
  ] as const) {
    window.end({ bytes: ended });
    assert.deepEqual(started.splice(0), next);
  }
});

test('many writes that fail at their start need no deep stack', () => {
  let count = 0;
  const window = new WriteWindow<{ bytes: number }>(10, (write) => count++ > 0 && window.end(write));
  for (let at = 0; at <= 100_000; at++) window.add({ bytes: 10 });
  window.end({ bytes: 10 });
  assert.equal(count, 100_001);
});
