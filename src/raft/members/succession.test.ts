import assert from 'node:assert/strict';
import { test } from 'node:test';
import { successionTurn } from './succession.ts';

test('after a leader is lost, the voters campaign one per tick, for two rounds, then after their random timeouts', () => {
  const turns = (id: number) =>
    Array.from({ length: 8 }, (_, ticks) => successionTurn({ id, lost: 7, voters: [9, 7, 12, 3] }, ticks));
  assert.deepEqual(turns(3), ['stand', 'wait', 'wait', 'stand', 'wait', 'wait', 'over', 'over']);
  assert.deepEqual(turns(9), ['wait', 'stand', 'wait', 'wait', 'stand', 'wait', 'over', 'over']);
  assert.deepEqual(turns(12), ['wait', 'wait', 'stand', 'wait', 'wait', 'stand', 'over', 'over']);
});

test('the lost leader and nodes without a vote get no turn', () => {
  for (const id of [1, 4])
    for (let ticks = 0; ticks < 8; ticks++)
      assert.notEqual(successionTurn({ id, lost: 1, voters: [1, 2, 3] }, ticks), 'stand');
});

test('if the lost leader was the only voter, the result is over at once', () => {
  assert.equal(successionTurn({ id: 2, lost: 1, voters: [1] }, 0), 'over');
});
