import type { NodeId } from '../core/message.ts';

/** Number of turns that each voter gets before all voters fall back to random election timeouts. */
const rounds = 4;

/**
 * Decides which voter campaigns after the leader is lost. All voters notice this at about the same time, because their
 * connections close or the heartbeats stop, so they do not need random timeouts. Instead, one voter campaigns per tick,
 * in ID order, which avoids split votes. A voter that cannot win, or has also failed, costs one tick.
 *
 * `ticks` counts from when the voters became free to vote (see `VotePromise`). Returns `stand` if this node should
 * campaign now, `wait` if it is another node's turn, and `over` after the last turn or if this node has no turn.
 */
export function successionTurn(
  { id, lost, voters }: { readonly id: NodeId; readonly lost: NodeId; readonly voters: readonly NodeId[] },
  ticks: number,
): 'stand' | 'wait' | 'over' {
  const successors = voters.filter((voter) => voter !== lost).sort((a, b) => a - b);
  if (!successors.includes(id) || ticks >= rounds * successors.length) return 'over';
  return successors[ticks % successors.length] === id ? 'stand' : 'wait';
}
