import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ask } from '../platform/ask.ts';
import { simulateSite } from './run.ts';
import { startReady } from './steps.ts';

/** Returns the check that fails if one job was acknowledged, and the list ends with these. */
async function judge(jobs: readonly string[]): Promise<string | undefined> {
  const { violation } = await simulateSite({ seed: 1, case: { network: 'none' } }, async (site) => {
    site.isIdle = true;
    const node = (await startReady(site, 1))[0]!.server!;
    const { history, keys } = site.period;
    const step = { f: 'add', key: keys.jobs, amount: 1 } as const;
    history.ok(history.invoke('client', keys.jobs, [step]), [{ ...step, sum: 1 }]);
    for (const job of jobs) await ask(node.connect(), 'rpush', keys.jobs, job);
    await site.period.judge(node, 0, false);
  });
  return violation?.check;
}

test('the last job of a period must not be lost, repeated or invented', async () => {
  assert.equal(await judge(['a']), undefined);
  assert.equal(await judge([]), 'linearizability');
  assert.equal(await judge(['a', 'a']), 'repeated-command');
  assert.equal(await judge(['a', 'b']), 'linearizability');
});
