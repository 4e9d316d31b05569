import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { Scheduler } from '../scheduler.ts';
import { Choices, enumerate } from './choices.ts';

test('each case is played once, also if a choice depends on an earlier one', async () => {
  const scheduler = new Scheduler(new SeededRandom(1));
  const played: string[] = [];
  await enumerate(async (given) => {
    const choices = new Choices(scheduler, given);
    const size = choices.choose('size', [1, 2, 2, 3]);
    played.push(`${size} ${choices.choose('role', size > 1 ? ['leader', 'follower'] : ['leader'])}`);
    return choices.made;
  });
  assert.deepEqual(played.sort(), ['1 leader', '2 follower', '2 leader', '3 follower', '3 leader']);
});
