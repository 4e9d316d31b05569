import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { closeAll, connected } from '../test/local.ts';

for (const [name, firstMs, laterMs] of [
  ['a filler that hangs on one node fails no other node', 60_000, 100],
  ['a filler that needs most of its time limit fails no node', 1_800, 1_800],
] as const)
  test(`${name}, and runs twice`, async (context) => {
    const clock = new HandClock();
    const caches = await connected<number>(['a', 'b', 'c', 'd'], { clock, hardTimeout: '2s' });
    context.after(() => closeAll(caches));
    for (const key of 'uvwxyz') {
      let calls = 0;
      const filler = (): Promise<number> =>
        new Promise((resolve) => clock.after(calls++ === 0 ? firstMs : laterMs, () => resolve(1)));
      const reads: Promise<unknown>[] = [];
      for (const cache of caches) {
        reads.push(cache.getOrSet(key, filler).catch((error: unknown) => error));
        await turn(4);
      }
      for (let ms = 0; ms <= 2_000; ms += 50) {
        clock.pass(50);
        await turn(4);
      }
      assert.deepEqual([await Promise.all(reads), calls], [[1, 1, 1, 1], 2]);
    }
  });
