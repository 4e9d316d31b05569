import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { temporaryDirectory } from '#testing';
import { explore, type Goals, onAverage, someRun } from '../test/runs.ts';
import { type RunOptions, type RunSummary, simulate } from './run.ts';

/** Explores runs that must have no violation. An error contains the seed and the options of the run. */
function hold(options: Omit<RunOptions, 'seed'>, goals: Goals<RunSummary> = {}, shares = 1): Promise<RunSummary[]> {
  const run = (seed: number): RunSummary => {
    const { violation, summary } = simulate({ ...options, seed });
    const what = `seed ${seed} of ${JSON.stringify(options)} breaks ${violation?.check}: ${violation?.message}`;
    const replay = Object.keys(options).length === 0 ? `; replay: npm run sim -- --from ${seed} --seeds 1` : '';
    assert.equal(violation, undefined, what + replay);
    return summary;
  };
  return explore(run, goals, shares);
}

const faultKinds = [
  'campaign',
  'comeback',
  'compact',
  'crash',
  'crash-leader',
  'disk',
  'doubt',
  'flap',
  'heal',
  'isolate',
  'isolate-leader',
  'kill',
  'late-answers',
  'network',
  'one-way',
  'partition',
  'pause',
  'pause-leader',
  'restart',
  'skew',
  'strand',
  'transfer',
];

test('clusters keep all guarantees with partitions, crashes, pauses and membership changes, and recover', async () => {
  const goals: Record<string, (summaries: readonly RunSummary[]) => boolean> = {
    elections: onAverage('elections', 3),
    committed: onAverage('committed', 50),
    operations: onAverage('operations', 100),
    changes: onAverage('changes', 1),
    crashes: onAverage('crashes', 1),
  };
  for (const kind of faultKinds) goals[kind] = someRun(({ faults }) => faults.has(kind));
  for (const isAsync of [true, false])
    for (const isDurable of [true, false])
      goals[JSON.stringify({ isAsync, isDurable })] = someRun(
        (run) => run.isAsync === isAsync && run.isDurable === isDurable,
      );
  await hold({}, goals, 10);
});

test('three durable nodes with synchronous or asynchronous storage survive several crashes in a row', async () => {
  for (const isAsync of [true, false])
    await hold({
      size: 3,
      settings: { isDurable: true, isAsync },
      faults: { crashes: true, badDisk: true, intervalMs: 50 },
    });
});

test('a single voter loses nothing in a crash, and serves no stale read afterwards (pitfall 9)', async () => {
  await hold(
    { size: 1, settings: { isDurable: true }, faults: { crashes: true, badDisk: true, intervalMs: 50 } },
    { crashes: onAverage('crashes', 4) },
  );
});

test('nodes without a disk are replaced by nodes with new ids, and the cluster keeps all acknowledged data (pitfall 24)', async () => {
  await hold(
    { size: 3, settings: { isDurable: false }, faults: { crashes: true, membership: false, intervalMs: 50 } },
    { crashes: onAverage('crashes', 1), changes: onAverage('changes', 2) },
  );
});

test('without check-quorum and pre-vote, safety does not change', async () => {
  await hold({ settings: { checkQuorum: false, preVote: false } });
});

test('a seed always gives exactly the same run, and another seed a different one', () => {
  for (const seed of [3, 5, 8]) {
    const first = simulate({ seed, traceLines: 1_000_000 });
    const second = simulate({ seed, traceLines: 1_000_000 });
    assert.equal(first.digest, second.digest);
    assert.deepEqual(first.trace, second.trace);
    assert.ok(first.trace.length > 100);
    assert.equal(simulate({ seed }).digest, first.digest, 'keeping the trace changes nothing');
    assert.notEqual(simulate({ seed: seed + 1 }).digest, first.digest);
  }
});

test('the command prints how to repeat a failed seed, and writes its trace', () => {
  const folder = temporaryDirectory('sim-');
  const script = fileURLToPath(new URL('../../../scripts/test/sim.mjs', import.meta.url));
  const run = (...args: string[]): { status: number | null; stdout: string; stderr: string } =>
    spawnSync(process.execPath, [script, '--trace', folder, ...args], { encoding: 'utf8' });
  const failing = run('--from', '2', '--seeds', '1', '--mutation', 'sync-does-nothing');
  assert.equal(failing.status, 1);
  assert.match(failing.stderr, /replay: npm run sim -- --from 2 --seeds 1 --mutation sync-does-nothing/);
  assert.match(readFileSync(join(folder, 'sim-2.trace'), 'utf8'), /VIOLATION/);
  const holding = run('--from', '2', '--seeds', '1');
  assert.equal(holding.status, 0);
  assert.match(holding.stdout, /1 seeds from 2 .* 0 failed/);
  assert.equal(run('--seeds', 'many').status, 2);
  assert.equal(run('--mutation', 'none').status, 2);
});
