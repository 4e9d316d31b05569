import { type Collection, CollectionType, itemPacker, type KeptCollection, spend } from '#base';
import {
  type ItemFormat,
  RespEncoded,
  RespError,
  RespItems,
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
import type { Listing } from '../command/item-replies.ts';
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
  format: ItemFormat,
  { at = 0, count = collection?.size ?? 0, step = 1 }: Partial<Pick<Listing, 'at' | 'count' | 'step'>> = {},
): Listing {
  return { collection, shape, format, at, count: collection ? count : 0, step };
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

/** Copies `count` items of a listing, starting at position `from`. */
export function itemsOf(
  { collection, shape, format, at, step, rankOf }: Listing,
  from: number,
  count: number,
): RespItems {
  if (!collection || count <= 0) return new RespItems(shape, format, CollectionType.list, 0, []);
  const chunks = rankOf
    ? itemPacker.pack(collection.type, (packer) => {
        for (let i = 0; i < count; i++) collection.packItem(rankOf(from + i), packer);
      })
    : collection.packedRange(at + step * from, count, step);
  return new RespItems(shape, format, collection.type, count, chunks);
}

/** Builds the whole reply in one step. Throws a `RespError` if it has too many random items. */
export function buildListingReply(listing: Listing): RespItems {
  if (listing.rankOf && listing.count > maxRandomItems)
    throw new RespError(`ERR transactions and scripts can request at most ${maxRandomItems} random items per command`);
  return itemsOf(listing, 0, listing.count);
}

/**
 * Selects `signedCount` distinct random items. If it is negative, selects `-signedCount` items and allows duplicates.
 * Throws a `RespError` if the reply would be too large.
 */
export function randomListing(
  collection: Collection | undefined,
  signedCount: number,
  shape: RespShape,
  format: ItemFormat,
): Listing {
  const size = collection?.size ?? 0;
  if (signedCount >= size) return createListing(collection, shape, format);
  const ranks = signedCount > 0 ? randomRanks(size, signedCount, Math.floor(Math.random() * 2 ** 32)) : undefined;
  const rankOf = (position: number): number => ranks?.[position] ?? Math.floor(Math.random() * size);
  const listing = { ...createListing(collection, shape, format, { count: Math.abs(signedCount) }), rankOf };
  if (listingBytes(listing) > maxReadBytes)
    throw new RespError(`ERR value is out of range: the reply would exceed ${maxReadBytes} bytes`);
  return listing;
}

/** Writes up to `maxCount` items, starting at position `offset`, and returns their number. */
type WriteItems = (writer: RespReplyWriter, offset: number, maxCount: number) => number;

/** Writes and releases the items of one step, and returns their number. */
export function writeItems(writer: RespReplyWriter, items: RespItems): number {
  items.writeTo(writer, /* nestsPairs */ writer.version === 3);
  items.release();
  return items.count;
}

/** Encodes a large reply in steps. `nextTurn` yields to other clients, and rejects if this client has disconnected. */
async function encode(
  shape: RespShape,
  total: number,
  write: WriteItems,
  version: RespVersion,
  nextTurn: () => Promise<void>,
  allowance?: Allowance,
): Promise<RespReply> {
  const writer = new RespReplyWriter();
  writer.version = version;
  writer.open(shape, total);
  for (let offset = 0; offset < total;) {
    if (offset > 0) await nextTurn();
    const step = (): void =>
      encodeStep(writer, () => {
        offset += write(writer, offset, Math.min(itemsPerStep, total - offset));
      });
    if (allowance) allowance.run(step);
    else step();
  }
  return new RespEncoded(writer.take());
}

/** Runs `write`. Only the encoded bytes remain charged to the request, not the temporary copies. */
export function encodeStep(writer: RespReplyWriter, write: () => void): void {
  const lengthBefore = writer.length;
  withTemporaryMemory(write);
  spend(writer.length - lengthBefore);
}

/** Encodes a collection's items in steps, then releases `collection`. */
export async function encodeInSteps(
  listing: Listing,
  collection: KeptCollection,
  version: RespVersion,
  nextTurn: () => Promise<void>,
  allowance?: Allowance,
): Promise<RespReply> {
  const { shape, count } = listing;
  const snapshot = { ...listing, collection };
  const write: WriteItems = (writer, offset, maxCount) => writeItems(writer, itemsOf(snapshot, offset, maxCount));
  try {
    if (listing.collection?.hidden) {
      // Locate the hidden items in steps, so that the first read does not have to find them all.
      const search = collection.findingHidden();
      while (!withTemporaryMemory(() => search.next().done)) await nextTurn();
    }
    return await encode(shape, count, write, version, nextTurn, allowance);
  } finally {
    collection.release();
  }
}

/** Encodes a reply in steps if it has many items, members, pairs or values. Returns any other reply as it is. */
export async function encodeIfLarge(
  reply: RespReply,
  version: RespVersion,
  nextTurn: () => Promise<void>,
): Promise<RespReply> {
  if (reply instanceof RespItems && reply.count > itemsPerStep) {
    const slices = reply.slices(itemsPerStep);
    const writeSlice: WriteItems = (writer) => writeItems(writer, slices.next().value!);
    return encode(reply.shape as RespShape, reply.count, writeSlice, version, nextTurn);
  }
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
  const write: WriteItems = (writer, offset, count) => {
    for (const item of items.slice(offset, offset + count))
      writer.writeItem(shape, (isPairs ? item : [item]) as readonly RespReply[]);
    return count;
  };
  return encode(shape, items.length, write, version, nextTurn);
}
