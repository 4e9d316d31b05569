import {
  atOnce,
  type CollectionDraft,
  CollectionType,
  compareBytes,
  equalBytes,
  type Item,
  type ItemSink,
  item,
  type KeptCollection,
  noBytes,
  packItems,
  type Ranks,
  type Steps,
} from '#base';
import { memberKey } from '../collection/member-key.ts';

/** The model of a collection: an array of items. */
export class ArrayCollection implements CollectionDraft, KeptCollection {
  readonly type: CollectionType;
  #items: Item[];

  constructor(type: CollectionType, items: readonly Item[] = []) {
    this.type = type;
    this.#items = [...items];
  }

  get size(): number {
    return this.#items.length;
  }

  get bytes(): number {
    return 0;
  }

  find(member: Uint8Array): Item | undefined {
    return copyOf(this.#items[this.#indexOf(member)]);
  }

  has(member: Uint8Array): boolean {
    return this.#indexOf(member) >= 0;
  }

  rankOf(member: Uint8Array): number | undefined {
    const index = this.#indexOf(member);
    return index < 0 ? undefined : index;
  }

  countBelow(score: number, orEqual: boolean): number {
    return this.#items.filter((one) => one.score < score || (orEqual && one.score === score)).length;
  }

  countBefore(member: Uint8Array, orEqual: boolean): number {
    return this.#items.filter((one) => compareMembers(one.member, member) < (orEqual ? 1 : 0)).length;
  }

  search(element: Uint8Array, rank: number, step: 1 | -1): number | undefined {
    for (; rank >= 0 && rank < this.size; rank += step) if (equalBytes(this.#items[rank]!.value, element)) return rank;
    return undefined;
  }

  at(rank: number): Item | undefined {
    return copyOf(this.#items[rank]);
  }

  range(rank: number, count: number, step: 1 | -1 = 1): Item[] {
    const items: Item[] = [];
    for (; items.length < count && rank >= 0 && rank < this.size; rank += step) items.push(copyOf(this.#items[rank])!);
    return items;
  }

  packedRange(rank: number, count: number, step: 1 | -1): readonly Uint8Array[] {
    return packItems(this.range(rank, count, step), this.type);
  }

  packItem(rank: number, packer: ItemSink): void {
    packer.addItem(this.at(rank)!);
  }

  scan(): { readonly items: readonly Item[]; readonly next: number } {
    return { items: this.range(0, this.size), next: 0 };
  }

  /** `fields.medium.test.ts` of `#state` has a model of expiry times. */
  readonly expiring = 0;
  readonly firstExpiryMs = 0;
  readonly hidden = 0;

  *findingHidden(): Steps<void> {}

  expiryOf(): number {
    return 0;
  }

  asOf(): this {
    return this;
  }

  expire(): void {
    throw new Error('this model has no expiry times');
  }

  keep(): KeptCollection {
    return this.draft();
  }

  release(): void {}

  draft(): ArrayCollection {
    return new ArrayCollection(this.type, this.#items);
  }

  put(one: Item): boolean {
    const index = this.#indexOf(one.member);
    const isOrdered = this.type === CollectionType.sortedSet || this.type === CollectionType.stream;
    if (!isOrdered) {
      this.#items[index < 0 ? this.size : index] = copyOf(one)!;
      return index < 0;
    }
    if (index >= 0) this.#items.splice(index, 1);
    const isAfter = (other: Item): boolean =>
      other.score > one.score || (other.score === one.score && compareMembers(other.member, one.member) > 0);
    const next = this.#items.findIndex(isAfter);
    this.#items.splice(next < 0 ? this.size : next, 0, copyOf(one)!);
    return index < 0;
  }

  remove(member: Uint8Array): boolean {
    const index = this.#indexOf(member);
    if (index >= 0) this.#items.splice(index, 1);
    return index >= 0;
  }

  removeAt(rank: number, count: number): void {
    this.#items.splice(rank, count);
  }

  removingAt(rank: number, count: number): Steps<void> {
    return atOnce(() => this.removeAt(rank, count));
  }

  become(other: ArrayCollection): void {
    this.#items = other.#items;
  }

  removingEach(ranks: Ranks, visit?: (one: Item) => void): Steps<void> {
    return atOnce(() => {
      const removed = Array.from(ranks, (rank) => this.#items[rank]!);
      this.#items = this.#items.filter((one) => !removed.includes(one));
      if (visit) removed.forEach(visit);
    });
  }

  insert(rank: number, element: Uint8Array): void {
    this.#items.splice(rank, 0, item(noBytes, element.slice()));
  }

  insertAll(rank: number, elements: readonly Uint8Array[]): void {
    this.#items.splice(rank, 0, ...elements.map((element) => item(noBytes, element.slice())));
  }

  replace(rank: number, element: Uint8Array): void {
    this.#items[rank] = item(noBytes, element.slice());
  }

  #indexOf(member: Uint8Array): number {
    return this.#items.findIndex((one) => equalBytes(one.member, member));
  }
}

function copyOf(one: Item | undefined): Item | undefined {
  return one && item(one.member.slice(), one.value.slice(), one.score);
}

/** Long members are ordered by their beginning and their hash. */
function compareMembers(a: Uint8Array, b: Uint8Array): number {
  return compareBytes(memberKey(a), memberKey(b));
}
