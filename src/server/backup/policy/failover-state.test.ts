import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  becomeMember,
  beginClaim,
  changeLeader,
  type FailoverState,
  finishReading,
  joinWriter,
  retire,
} from './failover-state.ts';

const isSaved = Promise.resolve(true);
const states: readonly FailoverState[] = [
  { name: 'reading' },
  { name: 'starting' },
  { name: 'standby', verdict: undefined },
  { name: 'claiming', verdict: undefined },
  { name: 'member', leaderlessSinceMs: undefined },
  { name: 'retired', cause: 'replaced', isSaved },
];

function edgesOf(transition: (state: FailoverState) => FailoverState): string {
  const edges = states.flatMap((state) => {
    try {
      return `${state.name} > ${transition(state).name}`;
    } catch {
      return [];
    }
  });
  return edges.join(', ');
}

test('only the transitions of the state diagram are possible', () => {
  const diagram: Record<string, (state: FailoverState) => FailoverState> = {
    'reading > starting, standby > standby': (state) => finishReading(state, false),
    'reading > standby, standby > standby': (state) => finishReading(state, true),
    'standby > starting': joinWriter,
    'starting > claiming': (state) => beginClaim(state, undefined),
    'standby > claiming': (state) => beginClaim(state, { kind: 'vacant', after: 'hash' }),
    'starting > member, claiming > member': becomeMember,
    'member > retired': (state) => retire(state, 'failed-over', isSaved),
  };
  assert.deepEqual(Object.values(diagram).map(edgesOf), Object.keys(diagram));
});

test('the time without a leader counts from its loss, through failed elections', () => {
  const lost = changeLeader(becomeMember({ name: 'starting' }), false, 10);
  assert.deepEqual(changeLeader(lost, false, 20), { name: 'member', leaderlessSinceMs: 10 });
  assert.deepEqual(changeLeader(lost, true, 20), { name: 'member', leaderlessSinceMs: undefined });
});
