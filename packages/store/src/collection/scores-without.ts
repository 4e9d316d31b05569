import type { Steps } from '@dcache/base';
import { SCORE_REST_BYTES, scoreOf } from './score-key.js';
import { scoreIn } from './selected-item.js';
import type { Tree } from './tree.js';
import { SPARE_BYTES, TreeBuilder } from './tree-builder.js';

/** The number of members processed per step. */
const STEP_ITEMS = 256;

/** A position in a sorted set. `key` represents the member. */
interface SortKey {
  readonly score: number;
  readonly key: Uint8Array;
}

/**
 * Rebuilds the member-to-score tree without the members in a range of ranks, using one scan and no lookups. Returns the
 * new root.
 */
export function* scoresWithout(
  tree: Tree,
  { ordered, scores }: { readonly ordered: number; readonly scores: number },
  size: number,
  rank: number,
  end: number,
): Steps<number> {
  const sortKeyAt = (at: number): SortKey => {
    tree.seekRank(ordered, at);
    const { head, bytes, keyAt, valueAt } = tree;
    return { score: scoreOf(head, bytes, keyAt), key: bytes.slice(keyAt + SCORE_REST_BYTES, valueAt) };
  };
  const first = sortKeyAt(rank);
  const next = end === size ? undefined : sortKeyAt(end);
  const builder = new TreeBuilder(tree.memory, SPARE_BYTES);
  tree.seekRank(scores, 0);
  for (let left = size; left > 0; left--) {
    if (isBefore(tree, first) || (next && !isBefore(tree, next))) builder.copy(tree);
    if (left % STEP_ITEMS === 0) yield;
    if (left > 1) tree.step(1);
  }
  tree.free(scores);
  return builder.finish();
}

/** Whether the selected member sorts before the given position. */
function isBefore(tree: Tree, { score, key }: SortKey): boolean {
  const selectedScore = scoreIn(tree);
  return selectedScore === score ? tree.isBelow(key) : selectedScore < score;
}
