import { spend } from '#base';
import type { LuaWriter } from '#lua';
import type { RespReply } from '#protocol/commands';
import { type ReadStrategy, readWhole } from '../execution/invoke.ts';
import { buildListingReply, itemsOf, listingBytes } from '../execution/listing.ts';
import { withTemporaryMemory } from '../node/allowance.ts';
import { openItems, writeItems } from '../shared/lua-values.ts';

const itemsPerSlice = 1_000;

/**
 * A read strategy for scripts. It writes a large listing directly to `result` in slices and returns undefined, so that
 * the items are in memory only once.
 */
export function longListStrategy(result: LuaWriter, isResp3: boolean): ReadStrategy<RespReply> {
  return (command, call, entries) => {
    const listing = command.list?.(call.args, entries);
    if (!listing) return readWhole(command, call, entries);
    const { shape, count, rankOf } = listing;
    // A listing with `rankOf` selects random items. `buildListingReply` limits their number.
    if (count <= itemsPerSlice || rankOf) return buildListingReply(listing);
    result.reserve(Math.ceil(listingBytes(listing)));
    openItems(result, shape, count, isResp3);
    for (let offset = 0; offset < count; offset += itemsPerSlice) {
      const lengthBefore = result.length;
      const items = withTemporaryMemory(() => itemsOf(listing, offset, Math.min(itemsPerSlice, count - offset)));
      writeItems(result, items, isResp3);
      items.release();
      spend(result.length - lengthBefore);
    }
    return undefined;
  };
}
