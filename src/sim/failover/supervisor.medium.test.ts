import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Instance } from './instance.ts';
import { simulateSite } from './run.ts';
import type { Site } from './site.ts';
import { scaleTo, startReady } from './steps.ts';

async function play(story: (site: Site, first: Instance) => Promise<void>): Promise<void> {
  const given = { disk: 'false', network: 'discovery', maxAgeMs: '0' };
  const { violation } = await simulateSite({ seed: 1, case: given }, async (site) => {
    site.isIdle = true;
    await story(site, (await startReady(site, 1))[0]!);
  });
  assert.equal(violation, undefined, violation?.message);
}

/** Takes the backup from `old` and releases it, so that its node is replaced. */
async function runOneOffCommand(site: Site, old: Instance): Promise<void> {
  const command = site.start({ isAlone: true });
  await site.until('the command has taken over', 40_000, () => command.isReady && old.node!.isStandby);
  await command.stop();
}

test('a node that expects a kill still declines its vote after it was replaced', () =>
  play(async (site, first) => {
    first.server!.supervisor.expectKill();
    await runOneOffCommand(site, first);
    await site.until('it resumes', 10_000, () => site.counts.has('resumed') && first.isReady);
    await startReady(site, 1);
    const votes = (): boolean => first.node!.replica.log.status().confState.voters.includes(first.server!.id);
    await site.until('it is a learner', 20_000, () => !votes());
  }));

test('a node votes again if the expected kill does not come', () =>
  play(async (site, first) => {
    first.server!.supervisor.expectKill();
    await site.sleep(610_000);
    await scaleTo(site, 2);
    await site.sleep(5_000);
    assert.equal(first.node!.replica.log.status().confState.voters.length, 2);
  }));

test('a stop during a replacement starts no new node', () =>
  play(async (site, first) => {
    const { supervisor } = first.server!;
    const { node } = supervisor;
    const stopNode = node.lifecycle.stop.bind(node.lifecycle);
    const stopped = new Promise<void>((resolve) => {
      node.lifecycle.stop = () => {
        node.lifecycle.stop = stopNode;
        return stopNode().then(() => resolve(supervisor.stop()));
      };
    });
    let isStopped = false;
    void stopped.then(() => (isStopped = true));
    await runOneOffCommand(site, first);
    await site.until('it has stopped', 20_000, () => isStopped);
    assert.ok(supervisor.node === node);
  }));
