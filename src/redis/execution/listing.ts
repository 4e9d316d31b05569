import { ByteReader, type Collection, flatten, type Item, type KeptCollection, readItem, spend, times } from '#base';
import {
  type Reply,
  RespEncoded,
  RespError,
  RespMap,
  RespPairs,
  type RespReply,
  RespReplyWriter,
  RespSet,
  type RespShape,
  type RespVersion,
} from '#protocol/commands';
import { maxReadBytes, randomRanks } from '#state';
import type { ReadCommand } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import type { Listing, Removal } from '../command/item-replies.ts';
import { type Allowance, withTemporaryMemory } from '../node/allowance.ts';

/* Builds the reply for a `Listing`, which is a selection of one collection's items, in one step or in several. */

/** Listings with more items than this are encoded in steps of this size. */
const itemsPerStep = 1_000;
/** Maximum number of random items that are read in one step. */
const maxRandomItems = 100_000;
/** The estimated protocol overhead per item. */
const itemOverheadBytes = 16;

/** Describes a reply of up to `count` items, starting at rank `at`. */
export function createListing(
  collection: Collection | undefined,
  shape: RespShape,
  toElements: (item: Item) => readonly RespReply[],
  { at = 0, count = collection?.size ?? 0, step = 1 }: Partial<Pick<Listing, 'at' | 'count' | 'step'>> = {},
): Listing {
  return { collection, shape, toElements, at, count: collection ? count : 0, step };
}

/** Defines a command that returns items of one collection. */
export function defineListing(
  spec: Pick<Definition, 'syntax' | 'flags' | 'summary'>,
  list: (...input: Parameters<NonNullable<ReadCommand['list']>>) => Listing,
): Definition {
  return { ...spec, list, read: (args, entries) => buildListingReply(list(args, entries)) };
}

/**
 * Whether building the reply in one turn would delay other clients. Hidden items, which have expired but are still
 * stored, count because they must be skipped.
 */
export function isLargeListing({ count, collection }: Listing): boolean {
  return count > itemsPerStep || (count > 0 && collection!.hidden > itemsPerStep);
}

/** The approximate size of the reply in bytes. */
export function listingBytes({ collection, count }: Listing): number {
  return collection ? (collection.bytes / collection.size + itemOverheadBytes) * count : 0;
}

/** Returns `count` items of a listing, starting at position `from`. */
export function itemsOf({ collection, at, step, rankOf }: Listing, from: number, count: number): readonly Item[] {
  if (!rankOf) return collection!.range(at + step * from, count, step);
  return times(count, (i) => collection!.at(rankOf(from + i))!);
}

/** Builds the whole reply in one step. Throws a `RespError` if it has too many random items. */
export function buildListingReply(listing: Listing): RespReply {
  const { shape, toElements, count, rankOf } = listing;
  if (rankOf && count > maxRandomItems)
    throw new RespError(`ERR transactions and scripts can request at most ${maxRandomItems} random items per command`);
  const items = count > 0 ? itemsOf(listing, 0, count).map(toElements) : [];
  if (shape === 'map') return new RespMap(items as [RespReply, RespReply][]);
  if (shape === 'pairs') return new RespPairs(items as [RespReply, RespReply][]);
  return shape === 'set' ? new RespSet(flatten(items)) : flatten(items);
}

/**
 * Selects `signedCount` distinct random items. If it is negative, selects `-signedCount` items and allows duplicates.
 * Throws a `RespError` if the reply would be too large.
 */
export function randomListing(
  collection: Collection | undefined,
  signedCount: number,
  shape: RespShape,
  toElements: Listing['toElements'],
): Listing {
  const size = collection?.size ?? 0;
  if (signedCount >= size) return createListing(collection, shape, toElements);
  const ranks = signedCount > 0 ? randomRanks(size, signedCount, Math.floor(Math.random() * 2 ** 32)) : undefined;
  const rankOf = (position: number): number => ranks?.[position] ?? Math.floor(Math.random() * size);
  const listing = { ...createListing(collection, shape, toElements, { count: Math.abs(signedCount) }), rankOf };
  if (listingBytes(listing) > maxReadBytes)
    throw new RespError(`ERR value is out of range: the reply would exceed ${maxReadBytes} bytes`);
  return listing;
}

/** Returns the reply elements for `count` items, starting at position `offset`. */
type NextItems = (offset: number, count: number) => readonly (readonly RespReply[])[];

/** Encodes a large reply in steps. `nextTurn` yields to other clients, and rejects if this client has disconnected. */
async function encode(
  shape: RespShape,
  total: number,
  next: NextItems,
  version: RespVersion,
  nextTurn: () => Promise<void>,
  allowance?: Allowance,
): Promise<RespReply> {
  const writer = new RespReplyWriter();
  writer.version = version;
  writer.open(shape, total);
  const parts: Uint8Array[] = [];
  for (let offset = 0; offset < total; offset += itemsPerStep) {
    if (offset > 0) await nextTurn();
    const step = (): void =>
      encodeStep(writer, shape, parts, () => next(offset, Math.min(itemsPerStep, total - offset)));
    if (allowance) allowance.run(step);
    else step();
  }
  return new RespEncoded(parts);
}

/** Encodes items into `parts`. Only the encoded bytes remain charged to the request, not the temporary copies. */
export function encodeStep(
  writer: RespReplyWriter,
  shape: RespShape,
  parts: Uint8Array[],
  read: () => ReturnType<NextItems>,
): void {
  for (const elements of withTemporaryMemory(read)) writer.writeItem(shape, elements);
  spend(writer.length);
  for (const part of writer.take()) parts.push(part);
}

/** Encodes a collection's items in steps, then releases `collection`. */
export async function encodeInSteps(
  listing: Listing,
  collection: KeptCollection,
  version: RespVersion,
  nextTurn: () => Promise<void>,
  allowance?: Allowance,
): Promise<RespReply> {
  const { shape, toElements, count } = listing;
  const snapshot = { ...listing, collection };
  const next: NextItems = (offset, maxCount) => itemsOf(snapshot, offset, maxCount).map(toElements);
  try {
    if (listing.collection?.hidden) {
      // Locate the hidden items in steps, so that the first read does not have to find them all.
      const search = collection.findingHidden();
      while (!withTemporaryMemory(() => search.next().done)) await nextTurn();
    }
    return await encode(shape, count, next, version, nextTurn, allowance);
  } finally {
    collection.release();
  }
}

/** Encodes a command's removed items in steps. Returns undefined if there are too few to need steps. */
export function encodeRemoval(
  { type, shape, toElements }: Removal,
  { count = 0, value }: Reply,
  version: RespVersion,
  nextTurn: () => Promise<void>,
): Promise<RespReply> | undefined {
  if (!value || count <= itemsPerStep) return undefined;
  const reader = new ByteReader(value);
  const next: NextItems = (_, maxCount) => times(maxCount, () => toElements(readItem(reader, type)));
  return encode(shape, count, next, version, nextTurn);
}

/** Encodes a reply in steps if it is a large set, or an array of pairs or values. Returns any other reply as it is. */
export async function encodeIfLarge(
  reply: RespReply,
  version: RespVersion,
  nextTurn: () => Promise<void>,
): Promise<RespReply> {
  const isPairs = reply instanceof RespPairs;
  let items: readonly unknown[] = [];
  let shape: RespShape = 'array';
  if (isPairs) {
    items = reply.pairs;
    shape = 'pairs';
  } else if (reply instanceof RespSet) {
    items = reply.items;
    shape = 'set';
  } else if (Array.isArray(reply)) items = reply;
  if (items.length <= itemsPerStep) return reply;
  const next: NextItems = (offset, count) => {
    const slice = items.slice(offset, offset + count);
    return (isPairs ? slice : slice.map((element) => [element])) as readonly (readonly RespReply[])[];
  };
  return encode(shape, items.length, next, version, nextTurn);
}
