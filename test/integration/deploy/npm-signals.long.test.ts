import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, onlyInFullRun } from '#testing';
import { http } from '../support/harness.ts';
import { freeTriple, start } from './start-script.ts';

for (const signal of ['SIGINT', 'SIGTERM', 'SIGKILL'] as const)
  test(`${signal} to npm alone stops the nodes, too`, { skip: signal !== 'SIGTERM' && onlyInFullRun }, async () => {
    const rpcPort = await freeTriple();
    const serfPort = await freeTriple(rpcPort);
    // Everything is built already. Without scripts, npm does not run `prestart`, which would build again.
    const { child, output, exit } = start(rpcPort, serfPort, ['npm', 'start', '--ignore-scripts', '--']);
    try {
      await eventually('the cluster is announced', () => output().includes('Press Ctrl-C to stop'));
      child.kill(signal);
      let ended: { code: number | null } | undefined;
      void exit.then((code) => {
        ended = { code };
      });
      // The event `close` waits for all processes that share the output, so that not only npm but also the script has
      // ended.
      const { code } = await eventually('the script has ended', () => ended);
      assert.equal(code, signal === 'SIGKILL' ? null : 0);
      await assert.rejects(http(rpcPort, 'GET', '/-/live'), { code: 'ECONNREFUSED' });
    } finally {
      child.kill('SIGKILL');
      for (const [, pid] of output().matchAll(/ pid (\d+)/g)) {
        try {
          process.kill(Number(pid), 'SIGKILL');
        } catch {
          // The process has ended, as expected.
        }
      }
    }
  });
