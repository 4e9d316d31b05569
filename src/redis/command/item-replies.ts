import type { Collection } from '#base';
import type { ItemFormat, RespReply, RespShape, RespVersion } from '#protocol';

/* Commands describe their replies with these formats and types, so that large replies can be built incrementally. */

export const memberOnly: ItemFormat = (item, writer) => writer.bulk(item, item.memberAt, item.valueAt);
export const valueOnly: ItemFormat = (item, writer) => writer.bulk(item, item.valueAt, item.end);

export const memberAndValue: ItemFormat = (item, writer) => {
  writer.bulk(item, item.memberAt, item.valueAt);
  writer.bulk(item, item.valueAt, item.end);
};

export const memberAndScore: ItemFormat = (item, writer) => {
  writer.bulk(item, item.memberAt, item.valueAt);
  writer.double(item.score);
};

/** Returns the shape and format of a sorted set's members, with their scores if `withScores` is set. */
export function scoredShape(withScores: boolean): readonly [RespShape, ItemFormat] {
  return withScores ? ['pairs', memberAndScore] : ['array', memberOnly];
}

/** Describes which items of a collection a reply contains, and how to format them. */
export interface Listing {
  /** The key's collection, or undefined if the key is missing. */
  readonly collection: Collection | undefined;
  readonly shape: RespShape;
  readonly format: ItemFormat;
  /** The rank of the first item. */
  readonly at: number;
  readonly count: number;
  /** The direction: 1 for ascending ranks, or -1 for descending ranks. */
  readonly step: 1 | -1;
  /** Maps a reply position to a rank, if the items are not a contiguous range. */
  readonly rankOf?: (position: number) => number;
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
