import type { Collection, CollectionType, Item } from '#base';
import type { RespReply, RespShape, RespVersion } from '#protocol';

/* Commands use these types to describe large replies, so that the replies can be built incrementally. */

/** Describes which items of a collection a reply contains, and how to format them. */
export interface Listing {
  /** The key's collection, or undefined if the key is missing. */
  readonly collection: Collection | undefined;
  readonly shape: RespShape;
  /** Converts an item to reply elements. Maps and pair lists have two elements per item. */
  readonly toElements: (item: Item) => readonly RespReply[];
  /** The rank of the first item. */
  readonly at: number;
  readonly count: number;
  /** The direction: 1 for ascending ranks, or -1 for descending ranks. */
  readonly step: 1 | -1;
  /** Maps a reply position to a rank, if the items are not a contiguous range. */
  readonly rankOf?: (position: number) => number;
}

/** Describes how to format the items that a command removes and returns. */
export interface Removal extends Pick<Listing, 'shape' | 'toElements'> {
  readonly type: CollectionType;
}

/** A computation over several collections. It must give the same result when run on copies of them. */
export interface Combination {
  /** The collection of each key, or undefined for a missing key. */
  readonly collections: readonly (Collection | undefined)[];
  /** The number of items to read. Default: all. */
  readonly size?: number;
  /** Starts the computation on `collections`, or on their copies. */
  readonly toSteps: (collections: readonly (Collection | undefined)[], version: RespVersion) => Steps;
}

/** An incremental computation of a reply. Other clients may be served whenever it yields. */
export type Steps = Generator<undefined, RespReply>;
