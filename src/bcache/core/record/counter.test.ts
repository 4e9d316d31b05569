import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BytesError } from '#base';
import { stampOf } from './cluster-time.ts';
import {
  addToPart,
  applyFloor,
  type Counter,
  decodeCounterTags,
  encodeCounterTags,
  mergeCounters,
  noCounter,
  totalOf,
} from './counter.ts';

const startMs = Date.UTC(2026, 0, 1);
const stampAt = (ms: number): number => stampOf(startMs + ms);

/**
 * Possible states of one counter on several nodes. Each node changes its own parts, and merges the states of others.
 */
const histories = fc
  .array(fc.record({ node: fc.nat(3), from: fc.nat(3), by: fc.integer({ min: -5, max: 5 }), dice: fc.nat(20) }), {
    maxLength: 40,
  })
  .map((steps) => {
    const states: Counter[] = [noCounter, noCounter, noCounter, noCounter];
    const own = ['', '', '', ''];
    const seen: Counter[] = [noCounter];
    steps.forEach(({ node, from, by, dice }, index) => {
      const ms = index * 10;
      let state = mergeCounters(states[node]!, states[from]!);
      if (dice === 0) state = applyFloor(state, { stamp: stampAt(ms), rank: node });
      else if (dice > 8) {
        if (!state.parts.has(own[node]!)) own[node] = `${index}.${node}`;
        state = addToPart(state, own[node]!, by, stampAt(ms), startMs + (index % 3) * 100);
      }
      states[node] = state;
      seen.push(state);
    });
    return seen;
  });

const plain = ({ floor, parts }: Counter): unknown => [floor, [...parts].sort(([a], [b]) => (a < b ? -1 : 1))];

test('merged counters are equal, in any order and after repeated merges', async () => {
  await fc.assert(
    fc.property(histories, fc.nat(), fc.nat(), fc.nat(), (seen, i, j, k) => {
      const [a, b, c] = [seen[i % seen.length]!, seen[j % seen.length]!, seen[k % seen.length]!];
      assert.deepEqual(plain(mergeCounters(a, b)), plain(mergeCounters(b, a)));
      assert.deepEqual(plain(mergeCounters(a, mergeCounters(b, c))), plain(mergeCounters(mergeCounters(a, b), c)));
      assert.deepEqual(plain(mergeCounters(a, a)), plain(a));
    }),
    { numRuns: 1_000 },
  );
});

test('an encoded counter can be decoded, and other data is a BytesError', async () => {
  await fc.assert(
    fc.property(histories, (seen) => {
      const counter = seen.at(-1)!;
      assert.deepEqual(plain(decodeCounterTags(encodeCounterTags(counter, ['t']))), plain(counter));
      assert.equal(totalOf(decodeCounterTags(encodeCounterTags(counter, []))), totalOf(counter));
    }),
  );
  for (const tag of ['\0+', '\0+id', '\0+id:1:1:x:0', '\0+id:1:1:1:-1', '\0=', '\0+id:1::1:0'])
    assert.throws(() => decodeCounterTags([tag]), BytesError, tag);
});

test('the tags of a counter have a fixed format', () => {
  const counter = addToPart({ ...noCounter, floor: { stamp: 35, rank: 0 } }, '1a.b', 3, 36, 1_600_000_000_000);
  assert.deepEqual(encodeCounterTags(counter, ['mine']), ['mine', '\0+1a.b:10:0:3:kf12ot8g', '\0=z']);
  assert.deepEqual(encodeCounterTags({ ...noCounter, floor: { stamp: 35, rank: 36 } }, []), ['\0-10', '\0=z']);
});
