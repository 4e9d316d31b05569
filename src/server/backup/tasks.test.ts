import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { Tasks } from './tasks.ts';

for (const faulty of ['run', 'interval', 'listener'])
  test(`a task reports an exception of its ${faulty}, and runs again`, async () => {
    const clock = new HandClock();
    let isBroken = true;
    let runs = 0;
    const call = (part: string): number => {
      if (isBroken && part === faulty) throw new Error(part);
      return 50;
    };
    const tasks = new Tasks(clock, silentLogger, () => call('listener'));
    const run = (): Promise<void> => {
      runs++;
      call('run');
      return Promise.resolve();
    };
    const repeating = tasks.repeat('vote', () => call('interval'), run);
    await turn();
    assert.equal(tasks.errors.get('vote')?.message, faulty);
    clock.pass(10);
    await turn();
    assert.equal(runs, 1, 'a lasting fault causes no busy loop');
    isBroken = false;
    clock.pass(1_000);
    await turn();
    assert.deepEqual([runs, tasks.errors.size], [2, 0]);
    tasks.stop();
    await repeating;
  });
