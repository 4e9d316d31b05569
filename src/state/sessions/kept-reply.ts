import { type Reply, ReplyType } from '#protocol/commands';

/** Maximum size of a reply stored for retries. Retrying a write with a larger reply returns an error. */
export const maxStoredReplyBytes = 65_536;
/** The approximate size of a transaction's result without its value. */
const resultOverheadBytes = 32;

/** The approximate size of a reply, without its revision. */
export function replyBytes({ value, results }: Reply): number {
  const resultsBytes = results?.reduce((sum, result) => sum + resultOverheadBytes + replyBytes(result), 0) ?? 0;
  return (value?.length ?? 0) + resultsBytes;
}

/** Returns the reply to store for retries. An oversized reply becomes an error, which still prevents a second write. */
export function toStorableReply(reply: Reply): Reply {
  return replyBytes(reply) <= maxStoredReplyBytes ? reply : { type: ReplyType.sessionExpired, revision: 0 };
}
