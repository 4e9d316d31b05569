import { spend } from '#base';
import type { LuaWriter } from '#lua';
import type { RespReply } from '#protocol/commands';
import { type ReadStrategy, readWhole } from '../execution/invoke.ts';
import { buildListingReply, itemsOf } from '../execution/listing.ts';
import { withTemporaryMemory } from '../node/allowance.ts';
import { writeReply } from '../shared/lua-values.ts';

const itemsPerSlice = 1_000;

/**
 * A read strategy for RESP2 scripts. It writes a large listing directly to `result` in slices and returns undefined,
 * because building a reply would take 250 bytes of heap per item.
 */
export function longListStrategy(result: LuaWriter): ReadStrategy<RespReply> {
  return (command, call, entries) => {
    const listing = command.list?.(call.args, entries);
    if (!listing) return readWhole(command, call, entries);
    const { count, rankOf, toElements } = listing;
    // A listing with `rankOf` selects random items. `buildListingReply` limits their number.
    if (count <= itemsPerSlice || rankOf) return buildListingReply(listing);
    for (let offset = 0; offset < count; offset += itemsPerSlice) {
      const lengthBefore = result.length;
      const slice = withTemporaryMemory(() =>
        itemsOf(listing, offset, Math.min(itemsPerSlice, count - offset)).map(toElements),
      );
      if (offset === 0) result.list(count * slice[0]!.length);
      for (const elements of slice) for (const element of elements) writeReply(result, element);
      spend(result.length - lengthBefore);
    }
    return undefined;
  };
}
