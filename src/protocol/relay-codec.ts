import { ByteReader, BytesError, ByteWriter } from '#base';

/*
 * Messages between nodes that bypass the log, sent as application frames on the peer connection:
 *
 *   frame     format:u8 | count:varint | count x message
 *   message   topic:u8 | count:varint | count x bytes
 */

const relayFormat = 1;

// Append only: these numbers are part of the wire protocol.
export const RelayTopic = {
  /** A pub/sub message. `publishShard` is the same for a shard channel. */
  publish: 0,
  publishShard: 1,
  /** The source of a script to cache. */
  script: 2,
  /** Clears the script cache, for `SCRIPT FLUSH`. */
  forgetScripts: 3,
  /** A query. Its first parts identify it, so that the `answer` can refer to it. */
  ask: 4,
  answer: 5,
  /** Unused in this version. */
  notify: 6,
  /** Like `script`, for a script from a read-only client. A second part identifies that client's credentials. */
  readerScript: 7,
  /** A master name that a Sentinel client has used. */
  masterName: 8,
  /** An update about the sending node's subscriptions. */
  subscribers: 9,
} as const;

export interface RelayMessage {
  readonly topic: number;
  readonly parts: readonly Uint8Array[];
}

export function encodeRelayMessages(messages: readonly RelayMessage[]): Uint8Array {
  const writer = new ByteWriter(256).u8(relayFormat).varint(messages.length);
  for (const { topic, parts } of messages) {
    writer.u8(topic).varint(parts.length);
    for (const part of parts) writer.bytes(part);
  }
  return writer.finish();
}

/** Decodes a frame. The message parts are views of `bytes`. Throws a `BytesError` if it is malformed. */
export function decodeRelayMessages(bytes: Uint8Array): readonly RelayMessage[] {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== relayFormat)
    throw new BytesError(`unsupported relay message format ${format}; expected ${relayFormat}`);
  const messages = reader.many(() => ({ topic: reader.u8(), parts: reader.many(() => reader.bytes()) }));
  reader.end();
  return messages;
}
