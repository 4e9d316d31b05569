import type { Collection, CollectionType } from '#base';
import type { RespReply } from '#protocol/commands';
import { findCollection } from '../command/collections.ts';
import type { Arguments, Entries, ReadHandlers } from '../command/command.ts';
import type { Steps } from '../command/item-replies.ts';

/** Commands with more members than this look them up in steps of this size. */
const itemsPerStep = 1_000;

/** The reply for one member. The collection is undefined if its key is missing. */
type LookUp = (collection: Collection | undefined, member: Uint8Array, time: Pick<Entries, 'nowMs'>) => RespReply;

/**
 * Defines a read such as HMGET, with one reply per member. By default, all arguments after the key are members. `read`
 * runs the command in one call, and `combine` runs a large command in steps.
 */
export function memberLookup(
  type: CollectionType,
  lookUp: LookUp,
  membersOf: (args: Arguments) => Arguments = (args) => args.slice(2),
): ReadHandlers {
  return {
    read: (args, entries) => {
      const collection = findCollection(entries, args[1]!, type);
      return membersOf(args).map((member) => lookUp(collection, member, entries));
    },
    combine: (args, entries) => {
      if (args.length <= itemsPerStep) return undefined;
      const collections = [findCollection(entries, args[1]!, type)];
      const members = membersOf(args);
      const time = { nowMs: entries.nowMs };
      return {
        collections,
        size: members.length,
        *toSteps([collection]): Steps {
          const replies: RespReply[] = [];
          for (const member of members) {
            replies.push(lookUp(collection, member, time));
            if (replies.length % itemsPerStep === 0) yield;
          }
          return replies;
        },
      };
    },
  };
}
