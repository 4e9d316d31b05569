import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { MemoryLog } from '../test/memory-log.ts';
import { type RawNodeOptions, resolveOptions } from './options.ts';

function options(more: Partial<RawNodeOptions>): RawNodeOptions {
  return { id: 1, storage: new MemoryLog(), random: new SeededRandom(1), ...more };
}

test('by default, pre-vote and check-quorum are on, and reads need a quorum', () => {
  const { preVote, checkQuorum, readOnly, electionTicks, heartbeatTicks } = resolveOptions(options({}));
  assert.deepEqual([preVote, checkQuorum, readOnly, electionTicks, heartbeatTicks], [true, true, 'safe', 10, 1]);
});

test('maxCommittedSizePerReady defaults to maxSizePerMessage', () => {
  assert.equal(resolveOptions(options({ maxSizePerMessage: 7 })).maxCommittedSizePerReady, 7);
  assert.equal(resolveOptions(options({ maxCommittedSizePerReady: 9 })).maxCommittedSizePerReady, 9);
});

for (const [wrong, message] of [
  [{ id: 0 }, /^id must be an integer from 1 to 4503599627370495, got 0$/],
  [{ id: 2 ** 52 }, /^id must be/],
  [{ electionTicks: 1 }, /^electionTicks must be an integer from 2/],
  [{ heartbeatTicks: 1.5 }, /^heartbeatTicks must be .* got 1.5$/],
  [{ maxInflightMessages: 0 }, /^maxInflightMessages must be/],
  [{ maxSizePerMessage: -1 }, /^maxSizePerMessage must be/],
  [{ readOnly: 'lease', checkQuorum: false }, /readOnly 'lease' requires checkQuorum/],
  [{ readOnly: 'never' }, /readOnly must be 'safe' or 'lease', got never/],
] as readonly [Partial<RawNodeOptions>, RegExp][])
  test(`the option ${JSON.stringify(wrong)} is rejected, and the error names the valid values`, () => {
    assert.throws(() => resolveOptions(options(wrong)), { name: 'TypeError', message });
  });
