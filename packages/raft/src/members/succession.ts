import type { NodeId } from '../core/message.js';

/** Number of turns for each voter. Afterwards, all wait for their random election timeouts. */
const rounds = 2;

/**
 * Decides which voter campaigns when the process of the leader has ended. All voters notice this at about the same
 * time, because their connections close. So they do not need random timeouts: one of them campaigns at each tick, in
 * the order of their ids, and they do not split the votes. A voter that cannot win, or has failed too, costs one tick.
 * `ticks` is the time since the vote promise to the lost leader expired. Returns `over` after the last turn.
 */
export function successionTurn(
  { id, lost, voters }: { readonly id: NodeId; readonly lost: NodeId; readonly voters: readonly NodeId[] },
  ticks: number,
): 'stand' | 'wait' | 'over' {
  const successors = voters.filter((voter) => voter !== lost).sort((a, b) => a - b);
  if (ticks >= rounds * successors.length) return 'over';
  return successors[ticks % successors.length] === id ? 'stand' : 'wait';
}
