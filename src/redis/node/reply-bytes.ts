import {
  RespEncoded,
  RespError,
  RespItems,
  RespMap,
  RespPairs,
  RespPush,
  RespReplies,
  type RespReply,
  RespSet,
  RespSimple,
  RespVerbatim,
} from '#protocol/commands';

/** The estimated memory overhead of a reply, excluding its content. */
export const replyOverheadBytes = 64;

/** Estimates a reply's memory usage in bytes. */
export function replyMemoryBytes(reply: RespReply): number {
  if (reply instanceof Uint8Array) return reply.length + replyOverheadBytes;
  if (typeof reply === 'string') return reply.length + replyOverheadBytes;
  if (typeof reply !== 'object') return replyOverheadBytes;
  if (Array.isArray(reply)) return sumOf(reply);
  if (reply instanceof RespVerbatim || reply instanceof RespSimple) return reply.text.length + replyOverheadBytes;
  if (reply instanceof RespError) return reply.message.length + replyOverheadBytes;
  if (reply instanceof RespPush || reply instanceof RespSet) return sumOf(reply.items);
  if (reply instanceof RespItems || reply instanceof RespEncoded) return reply.bytes + replyOverheadBytes;
  if (reply instanceof RespReplies) return sumOf(reply.all);
  // A pair is not a reply of its own, so subtract the overhead that `sumOf` adds for it.
  if (reply instanceof RespMap || reply instanceof RespPairs)
    return sumOf(reply.pairs) - reply.pairs.length * replyOverheadBytes;
  return replyOverheadBytes;
}

function sumOf(replies: readonly RespReply[]): number {
  let bytes = replyOverheadBytes;
  for (const reply of replies) bytes += replyMemoryBytes(reply);
  return bytes;
}
