import { ByteReader, ByteWriter } from '#base';

/*
 * The body of a batch in the message stream, and the subscriber counts that the leader adds to it:
 *
 *   body     any number of (isShard:u8 | revision:varint | channel:bytes | payload:bytes)
 *   counts   one varint for each message. Empty if the leader serves no Redis clients, and so knows no subscribers
 */

export interface Message {
  readonly kind: 'channel' | 'shard';
  /** The cache revision after the publisher's last write. */
  readonly revision: number;
  readonly channel: Uint8Array;
  readonly payload: Uint8Array;
}

/** A batch accepts no more messages once it reaches this size. */
export const maxBatchBytes = 262_144;

/** An upper bound on a message's encoded size. The 20 bytes cover the flag, the revision and both length prefixes. */
export const sizeOfMessage = ({ channel, payload }: Message): number => channel.length + payload.length + 20;

export const sizeOfMessages = (messages: readonly Message[]): number =>
  messages.reduce((sum, message) => sum + sizeOfMessage(message), 0);

export function encodeBatch(messages: readonly Message[]): Uint8Array {
  const writer = new ByteWriter(sizeOfMessages(messages));
  for (const { kind, revision, channel, payload } of messages)
    writer
      .u8(Number(kind === 'shard'))
      .varint(revision)
      .bytes(channel)
      .bytes(payload);
  return writer.finish();
}

/** Splits messages into encoded batches. Always returns at least one batch. */
export function encodeBatches(messages: readonly Message[]): readonly Uint8Array[] {
  const batches: Message[][] = [[]];
  let bytes = 0;
  for (const message of messages) {
    if (bytes >= maxBatchBytes) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)!.push(message);
    bytes += sizeOfMessage(message);
  }
  return batches.map(encodeBatch);
}

/** Decodes a batch. The channels and payloads are views of `body`. Throws a `BytesError` if it is malformed. */
export function decodeBatch(body: Uint8Array): readonly Message[] {
  const reader = new ByteReader(body);
  const messages: Message[] = [];
  while (reader.remaining > 0)
    messages.push({
      kind: reader.u8() === 1 ? 'shard' : 'channel',
      revision: reader.varint(),
      channel: reader.bytes(),
      payload: reader.bytes(),
    });
  return messages;
}
