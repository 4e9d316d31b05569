import assert from 'node:assert/strict';
import { test } from 'node:test';
import { onlyInFullRun } from '#testing';
import { runsApart } from '../test/runs.ts';
import type { Check } from '../violation.ts';
import type { DriverMutation } from './mutation.ts';
import type { DriverRunOptions } from './options.ts';

const short = { durationMs: 15_000, faultEveryMs: 1_000 };

/**
 * Asserts that `mutation` violates one of `checks` within `seeds` seeds, and that the same seed has no violation
 * without it. The search begins at `first`, which saves time where a late seed is known to find it.
 */
async function isFound(
  mutation: DriverMutation,
  seeds: number,
  checks: readonly Check[],
  options: Omit<DriverRunOptions, 'seed'>,
  first = 1,
): Promise<void> {
  const all = Array.from({ length: seeds }, (_, at) => first + at);
  for await (const { seed, violation } of runsApart({ seeds: all, options: { ...short, ...options, mutation } })) {
    if (violation === undefined || !checks.includes(violation.check)) continue;
    for await (const control of runsApart({ seeds: [seed], options: { ...short, ...options } }))
      assert.equal(control.violation, undefined, `seed ${seed} is bad without ${mutation} too`);
    return;
  }
  assert.fail(`${seeds} seeds did not find ${mutation}`);
}

test('a disk that reports writes it has not done is detected at the next start of the node', {
  skip: onlyInFullRun,
}, async () => {
  await isFound('sync-does-nothing', 5, ['exception', 'linearizability', 'durable-before-answer'], {
    size: 3,
    isDurable: true,
  });
});

test('a node without a disk that returns with its old id is detected (pitfall 24)', {
  skip: onlyInFullRun,
}, async () => {
  const checks: Check[] = ['state-machine-safety', 'exception', 'linearizability', 'liveness'];
  await isFound('reuse-identity', 10, checks, { size: 3, isDurable: false });
});

test('a read on a leader without a barrier is detected as stale (pitfall 8)', { skip: onlyInFullRun }, async () => {
  await isFound('read-without-barrier', 40, ['linearizability'], { size: 3, faults: ['isolate', 'heal', 'split'] });
});

test('a read on any node without a barrier is detected as stale', async () => {
  await isFound('read-at-followers', 10, ['linearizability'], {});
});

test('a write that takes effect twice after a repetition is detected (pitfall 19)', {
  skip: onlyInFullRun,
}, async () => {
  // Faults that lose responses.
  const faults = ['isolate', 'crash', 'lag', 'heal'] as const;
  await isFound('apply-retries-twice', 60, ['linearizability'], { faults });
  await isFound('forget-idempotency', 60, ['linearizability'], { faults }, 41);
  await isFound('forget-receipts', 60, ['linearizability'], { faults });
});

test('a published message that is sent twice is detected', async () => {
  await isFound('publish-again', 20, ['messages'], {});
});

test('stale lease reads are detected if the clock speeds differ much more than leases allow', {
  skip: onlyInFullRun,
}, async () => {
  await isFound('lease-with-wild-clocks', 100, ['linearizability', 'lease'], {
    durationMs: 40_000,
    faultEveryMs: 3_000,
    size: 3,
    isDurable: false,
    faults: ['isolate', 'isolate', 'heal'],
  });
});
