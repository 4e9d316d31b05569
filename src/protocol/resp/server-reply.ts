import {
  type nullArray,
  type RespBigNumber,
  type RespDouble,
  RespError,
  type RespMap,
  type RespReply,
  type RespSet,
  RespSimple,
  type RespVerbatim,
} from './reply.ts';

/** The RESP3-only types. Their elements are already converted to `RespReply`. */
export type ServerReply3 = boolean | RespBigNumber | RespDouble | RespMap | RespSet | RespVerbatim;

/** A reply from a Redis-compatible server. Bulk strings are bytes, and simple strings are text. */
export type ServerReply =
  Uint8Array | string | number | bigint | null | typeof nullArray | ServerError | ServerReply3 | readonly ServerReply[];
export type RequestArguments = readonly (string | Uint8Array)[];

/** Converts a server's reply to a reply for our own client. */
export function toReply(reply: ServerReply): RespReply {
  if (reply === null) return undefined;
  if (typeof reply === 'string') return new RespSimple(reply);
  return Array.isArray(reply) ? reply.map(toReply) : (reply as RespReply);
}

/** A server's error reply, with its original text. Its first word is the code. */
export class ServerError extends RespError {}
