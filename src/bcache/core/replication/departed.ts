// Spreads the remaining updates of departed nodes.
//
// Example: c crashes after its update 5 was lost and its update 6 reached only a. b can never fetch past the gap, so a
// forwards update 6 as one of its own updates.

import type { Change } from '../record/change.ts';
import { recordsFromOrigin } from '../store/contents.ts';
import type { ReplicatorContext } from './context.ts';
import { changesOf } from './log.ts';
import type { Position } from './positions.ts';
import { forward } from './send.ts';

/** The value of `Position.goneAtMs` for a live origin. */
const notGone = -1;

/**
 * Handles origins (runs of a node) that are gone: their nodes have left, failed or restarted.
 *
 * Nodes fetch missing updates from each other, as for any origin. However, if an update was lost with its node, no
 * request can get past the gap. After a quarter of `deletionDelayMs`, each node therefore forwards the updates after
 * the gap as its own. They keep their versions, so it does not matter how many nodes do this.
 *
 * After `deletionDelayMs` only the origin's final position is kept.
 */
export function tickDeparted(context: ReplicatorContext): void {
  const { positions, monotonicMs: nowMs, deletionDelayMs } = context;
  for (const position of positions.all()) {
    if (!isGone(context, position)) position.goneAtMs = notGone;
    else if (position.goneAtMs === notGone) position.goneAtMs = nowMs;
    else if (nowMs - position.goneAtMs > deletionDelayMs) {
      positions.retire(position);
      context.log.forget(position.origin);
    } else if (nowMs - position.goneAtMs > deletionDelayMs / 4) forwardOutOfSequence(context, position);
  }
}

function isGone({ own, peers, peerOrigins }: ReplicatorContext, position: Position): boolean {
  if (position === own) return false;
  const currentOrigin = peerOrigins.get(position.node);
  const hasRestarted = currentOrigin !== undefined && currentOrigin !== position.origin;
  return hasRestarted || !peers.includes(position.node);
}

/**
 * Forwards the records of an origin that arrived out of sequence: updates after a gap, and records that came with a
 * lease or from the second tier.
 */
function forwardOutOfSequence(context: ReplicatorContext, position: Position): void {
  const { origin, seen, latest, dot, early, hasOutOfSequence } = position;
  // `early` holds the updates that arrived after a gap.
  if (early.size === 0 && !hasOutOfSequence) return;
  // A record's dot is its issue time, which is unique within an origin. Records up to `dot` arrived in sequence.
  const changesByDot = new Map<number, Change>();
  const addIfAfterGap = (change: Change): void => {
    if (change.dot > dot) changesByDot.set(change.dot, change);
  };
  // The log also contains records that were overwritten or have expired since then. Other nodes may still have older
  // values.
  for (const batch of context.log.range(origin, seen + 1, latest, Infinity))
    for (const change of changesOf(batch)) addIfAfterGap(change);
  for (const change of recordsFromOrigin(context.store, origin)) addIfAfterGap(change);
  for (const change of [...changesByDot.values()].sort((a, b) => a.dot - b.dot)) forward(context, change);
  // Stop waiting for the lost updates.
  context.positions.dropEarly(position);
  position.latest = seen;
  position.hasOutOfSequence = false;
}
