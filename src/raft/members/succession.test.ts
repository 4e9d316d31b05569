import assert from 'node:assert/strict';
import { test } from 'node:test';
import { successionTurn } from './succession.ts';

test('after a leader is lost, the voters campaign one per tick, for four rounds, then after their random timeouts', () => {
  const turns = (id: number) =>
    Array.from({ length: 14 }, (_, ticks) => successionTurn({ id, lost: 7, voters: [9, 7, 12, 3] }, ticks));
  const fourRounds = (...round: string[]) => [...round, ...round, ...round, ...round, 'over', 'over'];
  assert.deepEqual(turns(3), fourRounds('stand', 'wait', 'wait'));
  assert.deepEqual(turns(9), fourRounds('wait', 'stand', 'wait'));
  assert.deepEqual(turns(12), fourRounds('wait', 'wait', 'stand'));
});

test('the lost leader and nodes without a vote get no turn', () => {
  for (const id of [1, 4])
    for (let ticks = 0; ticks < 8; ticks++)
      assert.equal(successionTurn({ id, lost: 1, voters: [1, 2, 3] }, ticks), 'over');
});

test('if the lost leader was the only voter, the result is over at once', () => {
  assert.equal(successionTurn({ id: 2, lost: 1, voters: [1] }, 0), 'over');
});
