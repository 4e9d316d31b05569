import { CollectionType, type Combining, copyBytes, item, noBytes, type Steps } from '#base';
import { CollectionHeader } from './collection-header.ts';
import { accountForItem, accountForSelected, accountForSize, itemDigest } from './item-count.ts';
import { MAX_MEMBER_BYTES } from './member-key.ts';
import type { PageCursor } from './page-cursor.ts';
import { SCORE_REST_BYTES, ScoreKey } from './score-key.ts';
import { orderingScores } from './score-order.ts';
import { prependLongMember, readMemberItem, selectedScoreOf } from './selected-item.ts';
import type { TreeMemory } from './stored-collection.ts';
import { MAX_KEY_BYTES, Tree } from './tree.ts';
import { SPARE_BYTES, TreeBuilder } from './tree-builder.ts';
import { TreeItems } from './tree-items.ts';

// Sets and sorted sets both have a tree that orders members by hash. A union therefore merges the trees and builds its
// result in order. It needs no lookups, and copies bytes between pages without allocating objects for them.

/** The number of members combined per step. */
const STEP_ITEMS = 256;

/** A cursor over the members of a set or sorted set. */
class Source {
  readonly tree: Tree;
  readonly type: CollectionType;
  /** The operand's position, which determines the order in which a member's scores are combined. */
  readonly operandIndex: number;
  readonly #root: number;
  readonly #weight: number;
  #remaining: number;

  constructor({ memory }: TreeMemory, { type, size, roots }: TreeItems, operandIndex: number, weight: number) {
    this.tree = new Tree(memory);
    this.type = type;
    this.operandIndex = operandIndex;
    this.#weight = weight;
    this.#root = type === CollectionType.sortedSet ? roots.scores : roots.ordered;
    this.#remaining = size;
    if (size > 0) this.tree.seekRank(this.#root, 0);
  }

  get isDone(): boolean {
    return this.#remaining === 0;
  }

  /** Selects the next member. */
  step(): void {
    if (--this.#remaining > 0) this.tree.step(1);
  }

  /** Seeks to the member that another cursor has selected. Returns false if this source does not contain it. */
  seek({ head, bytes, keyAt, keyBytes }: PageCursor): boolean {
    copyBytes(bytes, keyAt, soughtKey, 0, keyBytes);
    return this.tree.seek(this.#root, head, soughtKey, keyBytes);
  }

  /** The selected member's weighted score. Members of a plain set have the score 1, as in Redis. */
  get score(): number {
    return nanToZero((this.type === CollectionType.set ? 1 : selectedScoreOf(this.tree)) * this.#weight);
  }
}

/** Scratch space for `Source.seek`, because `Tree.seek` expects a key that starts at offset 0. */
const soughtKey = new Uint8Array(MAX_KEY_BYTES);

/** Converts NaN to 0. As in Redis, this applies to the sum of opposite infinities and to 0 times infinity. */
function nanToZero(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

const aggregates: Readonly<Record<Combining['aggregate'], (a: number, b: number) => number>> = {
  sum: (a, b) => nanToZero(a + b),
  min: Math.min,
  max: Math.max,
};

/** Collects the members of the result in a new tree. They must be added in key order. */
class ResultBuilder {
  readonly #trees: TreeMemory;
  readonly #type: CollectionType;
  readonly #header = new CollectionHeader();
  readonly #members: TreeBuilder;
  /** For a sorted set, each member's score, and its page and position in the new tree. */
  readonly #scores: Float64Array;
  readonly #pages: Uint32Array;
  readonly #positions: Uint16Array;
  #count = 0;

  /** `maxCount` is the maximum number of members. */
  constructor(trees: TreeMemory, type: CollectionType, maxCount: number) {
    this.#trees = trees;
    this.#type = type;
    const scoreCapacity = type === CollectionType.sortedSet ? maxCount : 0;
    this.#scores = new Float64Array(scoreCapacity);
    this.#pages = new Uint32Array(scoreCapacity);
    this.#positions = new Uint16Array(scoreCapacity);
    this.#members = new TreeBuilder(trees.memory, SPARE_BYTES);
  }

  /** Appends the member that `source` has selected. `score` is ignored if the result is a plain set. */
  add(source: Source, score: number): void {
    const { tree, type } = source;
    if (this.#type === CollectionType.set) {
      this.#members.copy(tree);
      accountForSelected(this.#header, type, tree, 1);
      return;
    }
    // Normalize negative zero, which would sort differently from zero.
    if (score === 0) score = 0;
    scoreKey.set(score);
    scoreKey.writeWhole(scoreValue);
    if (tree.keyBytes <= MAX_MEMBER_BYTES) {
      itemDigest.updateScoredItem(this.#header.digest, tree.bytes, tree.keyAt, tree.keyBytes, score, 1);
      accountForSize(this.#header, this.#type, tree.keyBytes, 0, 1);
      this.#members.addKeyOf(tree, scoreValue);
    } else {
      // The key holds only a prefix and a hash of a long member. The member itself is stored in the value.
      const { member } = readMemberItem(tree, type);
      accountForItem(this.#header, this.#type, item(member, noBytes, score), 1);
      this.#members.addKeyOf(tree, prependLongMember(member, scoreValue));
    }
    this.#scores[this.#count] = score;
    this.#pages[this.#count] = this.#members.lastPage;
    this.#positions[this.#count++] = this.#members.selectLastPosition();
  }

  /** Completes the member tree and, for a sorted set, builds the tree that orders it by score. */
  *finishInSteps(): Steps<TreeItems> {
    const members = this.#members.finish();
    const { tree } = this.#trees;
    const roots =
      this.#type === CollectionType.set
        ? { ordered: members, scores: 0 }
        : { ordered: yield* this.#buildOrderedTree(), scores: members };
    return new TreeItems(tree, this.#type, this.#header, roots);
  }

  /** Creates the tree that is ordered by scores, then by members. */
  *#buildOrderedTree(): Steps<number> {
    const { memory } = this.#trees;
    const scores = this.#scores.subarray(0, this.#count);
    const cursor = new Tree(memory);
    const select = (at: number): Tree => cursor.selectAt(this.#pages[at]!, this.#positions[at]!);
    const order = yield* orderingScores(scores, (at, view) => {
      const { bytes, keyAt, keyBytes } = select(at);
      view.bytes = bytes;
      view.start = keyAt;
      view.end = keyAt + keyBytes;
    });
    const builder = new TreeBuilder(memory, SPARE_BYTES);
    const key = new Uint8Array(MAX_KEY_BYTES);
    for (let i = 0; i < order.length; i++) {
      if (i % STEP_ITEMS === 0) yield;
      const at = order[i]!;
      const { bytes, keyAt, keyBytes } = select(at);
      scoreKey.set(scores[at]!);
      scoreKey.writeRest(key);
      copyBytes(bytes, keyAt, key, SCORE_REST_BYTES, keyBytes);
      const value =
        keyBytes <= MAX_MEMBER_BYTES
          ? noBytes
          : prependLongMember(readMemberItem(cursor, CollectionType.sortedSet).member, noBytes);
      builder.add(scoreKey.head, key, SCORE_REST_BYTES + keyBytes, value);
    }
    return builder.finish();
  }
}

// Scratch space for encoding one score.
const scoreKey = new ScoreKey();
const scoreValue = new Uint8Array(8);

/** Combines sets and sorted sets. An undefined operand counts as empty. The result depends only on the items. */
export function* combiningItems(
  trees: TreeMemory,
  type: CollectionType,
  operands: readonly (TreeItems | undefined)[],
  { how, weights, aggregate }: Combining,
): Steps<TreeItems> {
  const sizes = operands.map((items) => items?.size ?? 0);
  const maxCount = how === 'union' ? sizes.reduce((sum, size) => sum + size, 0) : (sizes[0] ?? 0);
  const result = new ResultBuilder(trees, type, maxCount);
  const sources = operands.flatMap((items, at) => (items ? [new Source(trees, items, at, weights[at] ?? 1)] : []));
  // A difference stays empty if its first operand is missing, and an intersection if any operand is missing.
  if (how === 'union') yield* unite(sources, result, aggregates[aggregate]);
  else if (how === 'difference' && operands[0]) yield* subtract(sources, result);
  else if (how === 'intersection' && sources.length === operands.length)
    yield* intersect(
      [...sources].sort((a, b) => operands[a.operandIndex]!.size - operands[b.operandIndex]!.size),
      result,
      aggregates[aggregate],
    );
  return yield* result.finishInSteps();
}

/** Adds the members of the first source that no other source contains. */
function* subtract([first, ...others]: readonly Source[], result: ResultBuilder): Steps<void> {
  for (let count = 1; !first!.isDone; first!.step(), count++) {
    if (!others.some((other) => other.seek(first!.tree))) result.add(first!, first!.score);
    if (count % STEP_ITEMS === 0) yield;
  }
}

/** Adds the members that all sources contain. Only the first source is scanned, so it should be the smallest. */
function* intersect(
  [smallest, ...others]: readonly Source[],
  result: ResultBuilder,
  aggregate: (a: number, b: number) => number,
): Steps<void> {
  for (let count = 1; !smallest!.isDone; smallest!.step(), count++) {
    if (others.every((other) => other.seek(smallest!.tree))) {
      const score = others.reduce((total, other) => aggregate(total, other.score), smallest!.score);
      result.add(smallest!, score);
    }
    if (count % STEP_ITEMS === 0) yield;
  }
}

/** Merges the sources, and adds each distinct member once with its aggregated score. */
function* unite(
  sources: readonly Source[],
  result: ResultBuilder,
  aggregate: (a: number, b: number) => number,
): Steps<void> {
  const heap = new Heap();
  for (const source of sources) if (!source.isDone) heap.push(source);
  for (let first = heap.pop(), count = 1; first; first = heap.pop(), count++) {
    if (count % STEP_ITEMS === 0) yield;
    let { score } = first;
    const matchingSources = [first];
    while (heap.first && compareMembers(heap.first, first) === 0) {
      const other = heap.pop()!;
      score = aggregate(score, other.score);
      matchingSources.push(other);
    }
    result.add(first, score);
    for (const source of matchingSources) {
      source.step();
      if (!source.isDone) heap.push(source);
    }
  }
}

/** A min-heap of sources, ordered by their current member. */
class Heap {
  readonly #sources: Source[] = [];

  get first(): Source | undefined {
    return this.#sources[0];
  }

  push(source: Source): void {
    const sources = this.#sources;
    let at = sources.push(source) - 1;
    for (let parent = (at - 1) >> 1; at > 0 && isBefore(source, sources[parent]!); parent = (at - 1) >> 1) {
      sources[at] = sources[parent]!;
      at = parent;
    }
    sources[at] = source;
  }

  pop(): Source | undefined {
    const sources = this.#sources;
    const first = sources[0];
    const last = sources.pop();
    if (!last || last === first) return first;
    let at = 0;
    for (let child = 1; child < sources.length; child = 2 * at + 1) {
      if (child + 1 < sources.length && isBefore(sources[child + 1]!, sources[child]!)) child++;
      if (!isBefore(sources[child]!, last)) break;
      sources[at] = sources[child]!;
      at = child;
    }
    sources[at] = last;
    return first;
  }
}

/** The heap order. Ties go to the earlier operand, because floating-point sums depend on their order. */
function isBefore(a: Source, b: Source): boolean {
  return (compareMembers(a, b) || a.operandIndex - b.operandIndex) < 0;
}

function compareMembers({ tree: a }: Source, { tree: b }: Source): number {
  return a.head === b.head ? compareKeys(a, b) : a.head - b.head;
}

/** Compares the key bytes that follow the heads. A head is a key's first 32 bits, which hold the member's hash. */
function compareKeys(a: PageCursor, b: PageCursor): number {
  const length = Math.min(a.keyBytes, b.keyBytes);
  for (let i = 0; i < length; i++) {
    const difference = a.bytes[a.keyAt + i]! - b.bytes[b.keyAt + i]!;
    if (difference !== 0) return difference;
  }
  return a.keyBytes - b.keyBytes;
}
