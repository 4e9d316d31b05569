import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Check } from '../violation.ts';
import type { Mutation } from './mutation.ts';
import { type RunOptions, simulate } from './run.ts';

// Proves that the checks can fail. Each known bug must be found within a number of seeds by a suitable check. Without
// the bug, the same seed must have no violation.

type Conditions = Pick<RunOptions, 'size' | 'settings' | 'faults' | 'without'>;

/** Asserts that `mutation` violates one of `checks` within `seeds` seeds. */
function isFound(mutation: Mutation, seeds: number, checks: readonly Check[], conditions: Conditions): void {
  for (let seed = 1; seed <= seeds; seed++) {
    const { violation } = simulate({ ...conditions, seed, mutation });
    if (violation === undefined || !checks.includes(violation.check)) continue;
    assert.equal(simulate({ ...conditions, seed }).violation, undefined, `seed ${seed} is bad without ${mutation} too`);
    return;
  }
  assert.fail(`${seeds} seeds did not find ${mutation}`);
}

const crashes = { crashes: true, badDisk: true, intervalMs: 50 };
const durable = { isDurable: true };
/** Checks that observe promises directly. Without them, only the consequences are visible. */
const direct: Check[] = ['durable-before-answer', 'committed-on-a-quorum'];

test('a node that forgets its vote in a crash is detected when it votes twice (pitfall 2)', () => {
  isFound('forget-hard-state', 10, ['one-vote-a-term'], { size: 3, settings: durable, faults: crashes });
});

test('a node that forgets its vote in a crash lets two nodes lead one term', () => {
  isFound('forget-hard-state', 20, ['election-safety'], {
    size: 3,
    settings: durable,
    faults: crashes,
    without: ['one-vote-a-term'],
  });
});

test('a response that is sent before its data is on disk is detected (pitfalls 2 and 3)', () => {
  isFound('answer-before-sync', 5, ['durable-before-answer'], {
    size: 3,
    settings: { ...durable, isAsync: false },
    faults: crashes,
  });
});

test('the consequences of a response before its data is on disk are detected', () => {
  isFound('answer-before-sync', 100, ['one-vote-a-term', 'leader-completeness', 'exception', 'linearizability'], {
    size: 3,
    settings: { ...durable, isAsync: false },
    faults: crashes,
    without: direct,
  });
});

test('a disk that reports writes it has not done is detected (pitfall 4)', () => {
  isFound('sync-does-nothing', 3, ['durable-before-answer'], { size: 3, settings: durable, faults: crashes });
});

test('the loss of committed entries by such a disk is detected', () => {
  isFound('sync-does-nothing', 10, ['leader-completeness'], {
    size: 3,
    settings: durable,
    faults: crashes,
    without: direct,
  });
});

test('a start that relies on the page cache is detected (pitfall 39)', () => {
  isFound('trust-page-cache', 100, ['durable-before-answer'], { size: 3, settings: durable, faults: crashes });
});

test('a node without a disk that returns with its old id is detected (pitfall 24)', () => {
  const checks: Check[] = ['one-vote-a-term', 'leader-completeness', 'exception', 'state-machine-safety'];
  isFound('reuse-identity', 10, checks, { size: 3, settings: { isDurable: false }, faults: crashes });
});

test('if a leader serves reads without a quorum, stale reads are detected (pitfall 8)', () => {
  isFound('read-without-quorum', 100, ['linearizability'], { size: 3, faults: { partitions: true, intervalMs: 200 } });
});

test('a read that is served before its index is applied is detected as stale', () => {
  isFound('read-before-applied', 20, ['linearizability'], { size: 3 });
});

test('a node that applies other data than the log contains is detected (pitfall 20)', () => {
  isFound('apply-something-else', 5, ['state-machine-safety'], { size: 3 });
});

test('a repeated command that takes effect twice is detected by the clients (pitfall 19)', () => {
  isFound('apply-retries-twice', 20, ['linearizability'], { size: 3, faults: { partitions: true, badNetwork: true } });
});

test("the core's own lease, counted in ticks, gives stale reads even with correct clocks, so the driver has another one (pitfall 11)", () => {
  const settings = { readOnly: 'lease', checkQuorum: true, electionTicks: 10 } as const;
  const faults = { pauses: false, clockSkew: false, partitions: true };
  const isStale = (seed: number): boolean =>
    simulate({ seed, settings, faults }).violation?.check === 'linearizability';
  assert.ok(Array.from({ length: 150 }, (_, index) => index + 1).some(isStale));
});
