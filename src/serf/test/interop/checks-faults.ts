import assert from 'node:assert/strict';
import { isFullRun, until } from '#testing';
import type { Check } from './check.ts';
import { type Agent, Lab, type LabOptions, pass } from './lab.ts';

/** Pauses, crashes and restarts: checks 20 to 24 and 28. */
export async function checkFaults(check: Check, options: LabOptions = {}): Promise<void> {
  await using lab = new Lab(options);
  const { alpha, bravo, charlie, ts1 } = await lab.pool();

  await check(20, 'while an agent is paused, all members stay alive, and our node sends a nack', async () => {
    // The members for indirect probes are random, so repeat the pause until our node was one of them.
    const nacksOf = async (): Promise<number> => (await ts1.ask<{ nacks: number }>('stats')).nacks;
    await until(
      'a nack of ours',
      async () => {
        bravo.signal('SIGSTOP');
        await pass(3200);
        bravo.signal('SIGCONT');
        await alpha.sees('bravo', 'alive');
        return (await nacksOf()) > 0;
      },
      60_000,
    );
    await ts1.sees('bravo', 'alive');
    assert.deepEqual(failures(alpha, 'bravo'), []);
    assert.deepEqual(ts1.events('member-failed'), []);
  });
  await check(21, 'if our node is paused until it is suspected, it refutes this and stays alive', async () => {
    const before = await ts1.ask<{ refutes: number }>('stats');
    const seen = [alpha, charlie].map((agent) => failures(agent, 'ts1').length);
    // With two possible confirmations, a suspicion lasts 4 s here. After a pause of 4.5 s, the node is suspected but
    // can still refute.
    ts1.signal('SIGSTOP');
    await until('a suspicion', () => suspicions([alpha, bravo, charlie], 'ts1') > 0, 10_000);
    await pass(2000);
    ts1.signal('SIGCONT');
    await until('a refutation', async () => (await ts1.ask<{ refutes: number }>('stats')).refutes > before.refutes);
    await alpha.sees('ts1', 'alive');
    assert.deepEqual(
      [alpha, charlie].map((agent) => failures(agent, 'ts1').length),
      seen,
    );
  });
  await check(22, 'if our node is paused until it counts as failed, it is alive again within seconds', async () => {
    ts1.signal('SIGSTOP');
    await alpha.sees('ts1', 'failed', 40_000);
    const startMs = performance.now();
    ts1.signal('SIGCONT');
    await Promise.all([alpha, bravo, charlie].map((agent) => agent.sees('ts1', 'alive')));
    // It did not run for many seconds. It must not suspect others because of missing messages in that time.
    assert.deepEqual(ts1.events('member-failed'), []);
    return `alive everywhere ${Math.round(performance.now() - startMs)} ms after it went on`;
  });
  await check(
    23,
    'if our node is killed, the others report it as failed in about the time of the formula',
    async () => {
      ts1.signal('SIGKILL');
      const startMs = performance.now();
      await alpha.sees('ts1', 'failed', 30_000);
      const tookMs = performance.now() - startMs;
      if (isFullRun) assert.ok(tookMs < 26_000, `it took ${tookMs} ms`);
      return `${(tookMs / 1000).toFixed(1)} s`;
    },
  );
  await check(24, 'if our node restarts on its port, it is alive at once with a higher incarnation', async () => {
    await ts1.ended();
    await ts1.start();
    await ts1.join(alpha.address);
    await Promise.all([alpha, bravo, charlie].map((agent) => agent.sees('ts1', 'alive', 5000)));
    const { refutes } = await ts1.ask<{ refutes: number }>('stats');
    assert.ok(refutes > 0, 'nothing was refuted');
  });
  await check(28, 'our node reports a crashed agent at the same time as the agents', async () => {
    charlie.signal('SIGKILL');
    const startMs = performance.now();
    const seenBy = async (wait: Promise<unknown>): Promise<number> => {
      await wait;
      return performance.now() - startMs;
    };
    const times = await Promise.all([
      seenBy(alpha.sees('charlie', 'failed', 40_000)),
      seenBy(bravo.sees('charlie', 'failed', 40_000)),
      seenBy(until('ours', () => ts1.events('member-failed', 'charlie').length > 0, 40_000)),
    ]);
    const spreadMs = Math.max(...times) - Math.min(...times);
    if (isFullRun) assert.ok(spreadMs < 1500, `the three saw it ${spreadMs} ms apart`);
    return `after ${(times[0]! / 1000).toFixed(1)} s, ours ${Math.round(times[2]! - times[0]!)} ms from the first agent`;
  });
}

function failures(agent: Agent, name: string): string[] {
  return agent.lines(new RegExp(`EventMemberFailed: ${name}`));
}

function suspicions(agents: readonly Agent[], name: string): number {
  return agents.reduce((sum, agent) => sum + agent.lines(new RegExp(`Suspect ${name} has failed`)).length, 0);
}
