// What becomes of the updates of nodes that have gone. Example: c has sent its update 5 to a alone, and 6 to both, and
// has crashed. b cannot process the gap. So a sends what it has of c among its own updates.

import type { Change } from '../record/change.js';
import { recordsOf } from '../store/contents.js';
import type { ReplicatorContext } from './context.js';
import { changesOf } from './log.js';
import type { Position } from './positions.js';
import { forward } from './send.js';

/**
 * Handles origins that are gone: their nodes have left, failed or restarted.
 *
 * Other nodes fetch what they are missing from each other, as for any origin. Only an update behind a gap does not
 * arrive: if the update before it was lost with its node, no request gets past the gap. After a quarter of
 * `deletionDelayMs` each node therefore sends such updates among its own. They are unchanged, so it does not matter how
 * many nodes do this.
 *
 * After `deletionDelayMs` only the last position remains of an origin.
 */
export function tickDeparted(context: ReplicatorContext): void {
  const { positions, monotonicMs: nowMs, deletionDelayMs } = context;
  for (const position of positions.all()) {
    if (!isGone(context, position)) position.goneAtMs = -1;
    else if (position.goneAtMs < 0) position.goneAtMs = nowMs;
    else if (nowMs - position.goneAtMs > deletionDelayMs) {
      positions.retire(position);
      context.log.forget(position.origin);
    } else if (nowMs - position.goneAtMs > deletionDelayMs / 4) forwardRest(context, position);
  }
}

function isGone({ own, peers, peerOrigins }: ReplicatorContext, position: Position): boolean {
  if (position === own) return false;
  return !peers.includes(position.node) || (peerOrigins.get(position.node) ?? position.origin) !== position.origin;
}

/**
 * Sends the records of an origin that this node has received outside of the origin's sequence: updates behind a gap,
 * and records that came with a lease or from the second tier.
 */
function forwardRest(context: ReplicatorContext, position: Position): void {
  const { origin, seen, latest, dot, early, hasOutOfSequence } = position;
  if (early.size === 0 && !hasOutOfSequence) return;
  const rest = new Map<number, Change>();
  const add = (change: Change): void => void (change.dot > dot && rest.set(change.dot, change));
  // The log also contains records that were overwritten or have expired since then. Other nodes may still have older
  // values.
  for (const batch of context.log.range(origin, seen + 1, latest, Infinity))
    for (const change of changesOf(batch)) add(change);
  for (const change of recordsOf(context.store, origin)) add(change);
  for (const change of [...rest.values()].sort((a, b) => a.dot - b.dot)) forward(context, change);
  context.positions.dropEarly(position);
  position.latest = seen;
  position.hasOutOfSequence = false;
}
