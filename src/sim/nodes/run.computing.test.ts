import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { eventually, onlyInFullRun, seeds, turn } from '#testing';
import {
  counted,
  events,
  everyRun,
  explore,
  frequentEvents,
  hold,
  onAverage,
  runApart,
  someRun,
} from '../test/runs.ts';
import { aheadEvents, aheadRuns } from './ahead-of-disk.ts';
import { lossFaults } from './faults.ts';
import { pipelineEvents, pipelineRuns } from './pipelines.ts';
import { publisherEvents } from './publishers.ts';
import { simulateDriver } from './run.ts';
import { stallRuns } from './stalled-disks.ts';

test('the writes, reads and messages of callers that share a connection keep their order under all faults', async () => {
  await hold(pipelineRuns, frequentEvents(1, ...pipelineEvents, ...publisherEvents), 5);
});

test('planned changes of the leader lose no message and disconnect no subscriber', async () => {
  const options = { ...pipelineRuns, size: 3, isRestless: false, faults: ['transfer'] } as const;
  const summaries = await hold(options, events('subscription ended'));
  assert.equal(counted(summaries, 'subscriber disconnected'), 0);
});

test('a paused follower does not delay the messages of other nodes', async () => {
  await hold({ size: 5, faults: ['pause'], faultEveryMs: 6_000 }, events('message beside a paused node'));
});

test('a node that is stuck on a full disk does not delay the messages that follow a subscription change', async () => {
  const options = { size: 3, isDurable: true, isRestless: false, faults: ['full-one'] } as const;
  const summaries = await hold({ ...options, durationMs: 30_000, faultEveryMs: 30_000 });
  assert.equal(counted(summaries, 'message delayed on a stuck node'), 0);
});

test('while disks hang for longer than each timeout, no command runs twice, and each ends in time', async () => {
  await hold(stallRuns, frequentEvents(3, 'stall checked'));
});

test('nodes that crash or lose power while their state is ahead of their disk lose no acknowledged data', async () => {
  await hold(aheadRuns, events(...aheadEvents), 4);
});

test('while all clocks are right, no TTL ends early after pauses, suspensions and restarts', async () => {
  const faults = ['pause', 'pause', 'sleep', 'isolate', 'heal', 'kill', 'blackout', 'hung disk', 'transfer'] as const;
  await hold({ size: 3, hasRightClocks: true, faults });
});

test('twenty-five nodes in three zones keep all guarantees while half of them are replaced at once', async () => {
  await hold({ size: 25 }, frequentEvents(2, 'departure'), 5);
});

test('a cluster in memory continues after a majority has restarted, but not after partitions or pauses', async () => {
  const summaries = await hold(
    { isDurable: false, faults: lossFaults },
    frequentEvents(0.2, 'renewal', 'paused majority', 'split'),
  );
  assert.equal(counted(summaries, 'renewal with keys'), 0);
  // Few of those runs have an even number of voters, of which exactly half can be lost.
  await hold(
    { size: 4, isDurable: false, isRestless: false, faults: ['lost majority', 'heal'] },
    { 'half of the voters keep the data': (runs) => counted(runs, 'recovery') > counted(runs, 'renewal') },
  );
});

test('without eviction, the survivors of a restarted majority continue with their keys', async () => {
  const summaries = await hold({ isDurable: false, neverEvicts: true, faults: lossFaults }, events('renewal'));
  assert.equal(counted(summaries, 'renewal with keys'), counted(summaries, 'renewal'));
});

/** Thirteen of 25 nodes stop at once, among them a majority of the voters. */
const exodus = { size: 25, isDurable: false, faults: ['exodus'], durationMs: 2_000, faultEveryMs: 300 } as const;

test('if half of the nodes leave a slow machine at once, the leader replaces the voters among them in time', async () => {
  const fixedSeeds = 4;
  const summaries = await hold(
    { ...exodus, isRestless: false, overloadPausesMs: [500] },
    { 'the fixed seeds': ({ length }) => length >= fixedSeeds },
  );
  assert.equal(counted(summaries, 'exodus'), summaries.length);
  // The starved leader races the deadline of the leaving nodes, and loses in about one run of thirty. The others then
  // continue without them, so new seeds check only the guarantees.
  assert.equal(counted(summaries.slice(0, fixedSeeds), 'recovery'), 0);
});

test('if a majority of the voters stops before it is replaced, the other nodes continue', async () => {
  await hold({ ...exodus, isRestless: false, overloadPausesMs: [3_000] }, events('recovery'));
});

test('a run takes at least a minute, with 500 operations and 10 faults', async () => {
  await explore(
    async (seed) => {
      const { violation, summary } = await runApart({ seed });
      assert.equal(violation, undefined, `seed ${seed} breaks ${violation?.check}: ${violation?.message}`);
      assert.ok(summary.size >= 3 && summary.size <= 7 && summary.simulatedSeconds >= 60, JSON.stringify(summary));
      return summary;
    },
    { '500 operations and 10 faults': everyRun(({ operations, faults }) => operations >= 500 && faults >= 10) },
    3,
  );
});

test('a run with many unknown outcomes can be checked', { skip: onlyInFullRun }, async () => {
  const blackouts = { size: 3, isDurable: true, isRestless: false, faults: ['blackout', 'disk'] } as const;
  await hold({ ...blackouts, durationMs: 400_000, faultEveryMs: 500 }, events('new accounts'));
});

const manyCrashes = { crashes: onAverage('crashes', 3) };

test('a log on disk survives several power failures in a row, with torn sectors', async () => {
  await hold({ size: 3, isDurable: true, faults: ['crash', 'crash', 'disk', 'heal', 'pause'] }, manyCrashes);
});

test('a failed sync ends the process and loses no acknowledged data; with a full disk, writes are refused until there is space (pitfalls 4, 5)', async () => {
  const faults = ['sync-error', 'sync-error', 'full', 'crash', 'heal'] as const;
  await hold({ size: 3, isDurable: true, faults, durationMs: 25_000 });
});

test('while a majority has free disk space, no write is refused because of a full disk: the leader is replaced (pitfall 5)', async () => {
  // With two voters during a replacement, there would be no majority without the full node.
  const still = { size: 3, isDurable: true, isRestless: false, durationMs: 40_000 };
  const summaries = await hold(
    { ...still, faults: ['full-one', 'full-one', 'transfer'] },
    { 'a full leader': someRun(({ told }) => (told['handing-over'] ?? 0) > 0) },
  );
  for (const { told } of summaries) assert.equal(told['disk-full'] ?? 0, 0);
});

test('full disks end no node and lose no acknowledged data, also with partitions and crashes', async () => {
  const faults = ['full', 'full', 'full-one', 'crash', 'split', 'isolate', 'heal', 'pause', 'transfer'] as const;
  await hold(
    { size: 3, isDurable: true, faults, durationMs: 60_000 },
    { 'a write that meets a full disk': someRun(({ told }) => (told['disk-full'] ?? 0) > 0) },
    4,
  );
});

test('if a process ends while its machine continues, a later power failure loses no promised data (pitfall 39)', async () => {
  const faults = ['kill', 'kill', 'crash', 'sync-error', 'disk', 'isolate', 'heal'] as const;
  await hold({ size: 3, isDurable: true, faults }, manyCrashes);
});

test('voters keep their promises to a leader with unstable links, while votes are lost and refusals delayed (pitfall 40)', async () => {
  await hold({ size: 3, faults: ['flap', 'flap', 'votes'] });
});

test('lease reads are never stale while leaders are isolated or paused, or their wall clocks are set (pitfall 11)', async () => {
  await hold({ size: 3, faults: ['isolate', 'heal', 'split', 'pause', 'jump', 'transfer'] });
});

test('a run releases all its memory at the end', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const heldAfter = async (some: readonly number[]): Promise<number> => {
    for (const seed of some) await simulateDriver({ seed, size: 3, durationMs: 5_000 });
    for (let round = 0; round < 3; round++) {
      await turn(1);
      collect();
    }
    return process.memoryUsage().arrayBuffers;
  };
  const before = await heldAfter([5_008]);
  // Streams are open at the end of each run.
  await heldAfter([5_009, 5_010, 5_013]);
  // The background compiler of V8 can hold the last run for a moment. A leak stays.
  await eventually(
    `the memory is back near ${before} bytes`,
    async () => (await heldAfter([])) - before < 2 ** 22,
    120_000,
  );
});

test('a seed always gives exactly the same run of complete nodes', async () => {
  for (const seed of seeds()) {
    const first = await runApart({ seed, traceLines: 1_000_000 });
    const second = await runApart({ seed, traceLines: 1_000_000 });
    assert.deepEqual(first.trace, second.trace);
    assert.equal(first.digest, second.digest);
    assert.notEqual((await runApart({ seed: seed + 10 })).digest, first.digest);
  }
});
