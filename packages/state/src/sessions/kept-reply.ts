import { type Reply, ReplyType } from '@dcache/protocol/commands';

/** Maximum size of a reply stored for retries. Retrying a write with a larger reply returns an error. */
export const maxKeptBytes = 65_536;

/** The approximate size of a reply, without its revision. */
export function replyBytes({ value, results }: Reply): number {
  return (
    (value?.length ?? 0) +
    (results === undefined ? 0 : results.reduce((sum, result) => sum + 32 + replyBytes(result), 0))
  );
}

/** Returns the reply to store for retries. An oversized reply becomes an error, which still prevents a second write. */
export function keptReply(reply: Reply): Reply {
  return replyBytes(reply) <= maxKeptBytes ? reply : { type: ReplyType.sessionExpired, revision: 0 };
}
