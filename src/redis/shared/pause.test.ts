import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { Pause } from './pause.ts';

test('after a pause, all waiting commands continue, whether it expires or is ended', () => {
  const clock = new HandClock();
  const pause = new Pause(clock);
  const continued: string[] = [];
  pause.begin(1_000, true);
  pause.begin(10, false);
  pause.runAfterEnd(() => continued.push('one'));
  clock.pass(999);
  assert.deepEqual([pause.isOn, pause.pausesAllCommands, continued], [true, true, []]);
  clock.pass(1);
  assert.deepEqual([pause.isOn, pause.pausesAllCommands, continued], [false, false, ['one']]);
  pause.begin(1_000, false);
  pause.runAfterEnd(() => continued.push('two'));
  pause.end();
  assert.deepEqual(continued, ['one', 'two']);
});
