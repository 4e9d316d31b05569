import {
  RespEncoded,
  RespError,
  RespMap,
  RespPairs,
  RespPush,
  RespReplies,
  type RespReply,
  RespSet,
  RespSimple,
  RespVerbatim,
} from '@dcache/protocol/commands';

/** The estimated memory overhead of a reply, excluding its content. */
export const overheadBytes = 64;

/** Estimates a reply's memory usage in bytes. */
export function bytesOf(reply: RespReply): number {
  if (reply instanceof Uint8Array) return reply.length + overheadBytes;
  if (typeof reply === 'string') return reply.length + overheadBytes;
  if (typeof reply !== 'object') return overheadBytes;
  if (Array.isArray(reply)) return sumOf(reply);
  if (reply instanceof RespVerbatim || reply instanceof RespSimple) return reply.text.length + overheadBytes;
  if (reply instanceof RespError) return reply.message.length + overheadBytes;
  if (reply instanceof RespPush || reply instanceof RespSet) return sumOf(reply.items);
  if (reply instanceof RespEncoded) return reply.bytes + overheadBytes;
  if (reply instanceof RespReplies) return sumOf(reply.all);
  if (reply instanceof RespMap || reply instanceof RespPairs)
    return sumOf(reply.pairs) - reply.pairs.length * overheadBytes;
  return overheadBytes;
}

function sumOf(replies: readonly RespReply[]): number {
  let bytes = overheadBytes;
  for (const reply of replies) bytes += bytesOf(reply);
  return bytes;
}
