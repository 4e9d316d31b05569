import { type Reply, ReplyType } from '@dcache/protocol/commands';

/** Maximum size of a reply that is stored for retries, in bytes. After a larger one, a retry gets an error. */
export const maxKeptBytes = 65_536;

/** The approximate size of a reply, without its revision. */
export function replyBytes({ value, results }: Reply): number {
  return (
    (value?.length ?? 0) + (results === undefined ? 0 : results.reduce((sum, one) => sum + 32 + replyBytes(one), 0))
  );
}

/** The part of a reply that is stored. For a large reply, it only says that the write was applied. */
export function keptReply(reply: Reply): Reply {
  return replyBytes(reply) <= maxKeptBytes ? reply : { type: ReplyType.sessionExpired, revision: 0 };
}
