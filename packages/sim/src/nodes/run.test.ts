import assert from 'node:assert/strict';
import { test } from 'node:test';
import { counted, hold } from '#test/runs.js';

// Longer runs and more seeds are in `run.long.test.ts`.
test('complete nodes keep their guarantees in a short run, with pipelines and messages', async () => {
  const summaries = await hold(1, { size: 7, hasPipelines: true, durationMs: 5_000 });
  assert.ok(counted(summaries, 'pipeline checked') > 0);
});
