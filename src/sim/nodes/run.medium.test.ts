import assert from 'node:assert/strict';
import { test } from 'node:test';
import { onlyInFullRun } from '#testing';
import { counted, holdSeed, runApart } from '../test/runs.ts';
import { simulateDriver } from './run.ts';

// Longer runs and more seeds are in `run.computing.test.ts`.
test('complete nodes keep their guarantees in a short run, with pipelines and messages', {
  skip: onlyInFullRun,
}, async () => {
  const summary = await holdSeed(1, { size: 7, hasPipelines: true, durationMs: 5_000 });
  assert.ok(counted([summary], 'pipeline checked') > 0);
});

test('a seed gives the same run in the thread of the tests as in the command that replays it', async () => {
  const options = { seed: 2, size: 3, isDurable: false, durationMs: 500 };
  const inThread = await runApart(options);
  assert.equal((await simulateDriver(options)).digest, inThread.digest);
});
