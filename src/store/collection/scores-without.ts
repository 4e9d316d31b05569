import type { Steps } from '#base';
import { SCORE_REST_BYTES, scoreOf } from './score-key.ts';
import { selectedScoreOf } from './selected-item.ts';
import type { Tree } from './tree.ts';
import { SPARE_BYTES, TreeBuilder } from './tree-builder.ts';

/** The number of members processed per step. */
const STEP_ITEMS = 256;

/** A position in a sorted set. `key` represents the member. */
interface SortKey {
  readonly score: number;
  readonly key: Uint8Array;
}

/**
 * Rebuilds a sorted set's member-to-score tree without the members whose ranks range from `startRank` up to, but not
 * including, `endRank`. Uses one scan and no lookups. `ordered` and `scores` are the roots of the set's two trees, and
 * `size` is its member count. Frees the old `scores` tree and returns the new root.
 */
export function* rebuildingScoresWithout(
  tree: Tree,
  { ordered, scores }: { readonly ordered: number; readonly scores: number },
  size: number,
  startRank: number,
  endRank: number,
): Steps<number> {
  const sortKeyAt = (rank: number): SortKey => {
    tree.seekRank(ordered, rank);
    const { head, bytes, keyAt, valueAt } = tree;
    return { score: scoreOf(head, bytes, keyAt), key: bytes.slice(keyAt + SCORE_REST_BYTES, valueAt) };
  };
  const firstRemoved = sortKeyAt(startRank);
  const firstAfterRange = endRank === size ? undefined : sortKeyAt(endRank);
  const builder = new TreeBuilder(tree.memory, SPARE_BYTES);
  tree.seekRank(scores, 0);
  for (let remaining = size; remaining > 0; remaining--) {
    if (isBefore(tree, firstRemoved) || (firstAfterRange && !isBefore(tree, firstAfterRange))) builder.copy(tree);
    if (remaining % STEP_ITEMS === 0) yield;
    if (remaining > 1) tree.step(1);
  }
  tree.free(scores);
  return builder.finish();
}

/** Whether the member at the tree's cursor sorts before the given position. */
function isBefore(tree: Tree, { score, key }: SortKey): boolean {
  const selectedScore = selectedScoreOf(tree);
  return selectedScore === score ? tree.isBelow(key) : selectedScore < score;
}
