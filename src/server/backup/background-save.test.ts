import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { raftStatus } from '../test/raft-status.ts';
import { BackgroundSave } from './background-save.ts';
import { Tasks } from './tasks.ts';

/** A node whose uploads add no record. */
function nodeIn(term: number | undefined) {
  const logged: string[] = [];
  const logger = { ...silentLogger, error: (_: unknown, message: string) => logged.push(message) };
  const tasks = new Tasks(new HandClock(), logger, () => {});
  const log = { isLeader: false, status: () => raftStatus({}), settled: async () => {}, readBarrier: async () => {} };
  const replica = { log, requests: { admit: () => undefined } };
  const context = {
    replica,
    node: { leaderTerm: () => term },
    uploader: { checkpoint: undefined, upload: async () => false },
    tasks,
  };
  return {
    save: new BackgroundSave(context, { reportStatus: () => assert.fail('nothing was saved') }, { isSealed: false }),
    tasks,
    logged,
  };
}

test('a BGSAVE that has saved nothing logs the remedy', async () => {
  const { save, logged } = nodeIn(undefined);
  save.start();
  assert.equal(save.isRunning, true);
  await turn();
  assert.deepEqual([save.isRunning, save.hasFailed], [false, true]);
  assert.match(logged.join(), /will not be retried: BGSAVE failed.*run it on the leader/);
});

test('a failed snapshot stays an error of the backup only on the leader, which tries again', () => {
  for (const term of [1, undefined]) {
    const { save, tasks } = nodeIn(term);
    save.recordSnapshotResult(new Error('access denied'));
    assert.deepEqual([save.hasFailed, tasks.failures, tasks.errors.has('snapshot')], [true, 1, term !== undefined]);
  }
});
