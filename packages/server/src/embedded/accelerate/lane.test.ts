import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Lane, type LaneRead } from './lane.js';

test('answered reads are forgotten, although more callers than one turn answers keep others held', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const lane = new Lane();
  const taken: WeakRef<LaneRead>[] = [];
  const answered: number[] = [];
  const read = (): Promise<void> =>
    new Promise((resolve) => {
      const at = taken.length;
      const answer = (): boolean => {
        answered.push(at);
        resolve();
        return true;
      };
      const one = { answer, send: assert.fail };
      taken.push(new WeakRef(one));
      lane.take(one);
    });
  let kept = Number.NaN;
  const call = async (): Promise<void> => {
    while (taken.length < 20_000) {
      if (taken.length === 19_999) {
        collect();
        kept = taken.filter((one) => one.deref()).length;
      }
      await read();
    }
  };
  await Promise.all(Array.from({ length: 1_000 }, call));
  assert.ok(kept < 5_000, `${kept} reads are kept`);
  assert.deepEqual(answered, [...taken.keys()]);
});
