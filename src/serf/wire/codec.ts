import type { MessageCodec } from '../core/context.ts';
import type { SwimMessage, Tags } from '../core/message.ts';
import { MsgpackReader, MsgpackWriter, WireError } from './msgpack.ts';
import { decodeSerf, encodeSerf } from './serf-message.ts';
import { decodeSwim, encodeSwim, MessageType } from './swim-message.ts';
import { decodeText } from './text.ts';

/** The first byte of encoded tags. */
const tagMagic = 0xff;

/** Encodes a message, starting with its type. */
export function encodeMessage(message: SwimMessage): Uint8Array {
  const out = new MsgpackWriter();
  if (message.type !== 'user') encodeSwim(out, message);
  else {
    out.u8(MessageType.user);
    if (message.raw !== undefined) out.verbatim(message.raw);
    else encodeSerf(out, message.body);
  }
  return out.copy();
}

/**
 * Decodes one message from a packet. It must not be a compound or compressed message. Copies what is needed to pass the
 * message on, so the packet can be reused. Throws a `WireError` for an invalid or unknown message.
 */
export function decodeMessage(bytes: Uint8Array): SwimMessage {
  if (bytes[0] !== MessageType.user) return decodeSwim(bytes);
  // `slice` of a Buffer would be a view that keeps the packet in memory. This always copies.
  const raw = new Uint8Array(bytes.subarray(1));
  return { type: 'user', body: decodeSerf(raw), raw };
}

/** Encodes tags for an alive message: `ff` and a map of strings, in the given order. */
export function encodeTags(tags: Tags): Uint8Array {
  const out = new MsgpackWriter().u8(tagMagic).map(tags.size);
  for (const [key, value] of tags) out.text(key).text(value);
  return out.copy();
}

/**
 * Decodes the tags of an alive message. Data that does not start with `ff` is a role in the legacy format. Decoding
 * stops at the first malformed tag.
 */
export function decodeTags(meta: Uint8Array): Tags {
  const tags = new Map<string, string>();
  if (meta[0] !== tagMagic) return tags.set('role', decodeText(meta));
  try {
    const reader = new MsgpackReader(meta, 1);
    for (let left = reader.map(); left > 0; left--) tags.set(reader.text(), reader.text());
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
  }
  return tags;
}

/** Caches encoded messages, because gossip sends the same message many times. */
export class CachingCodec implements MessageCodec {
  readonly #encoded = new WeakMap<SwimMessage, Uint8Array>();

  bytesOf(message: SwimMessage): Uint8Array {
    let bytes = this.#encoded.get(message);
    if (bytes === undefined) {
      bytes = encodeMessage(message);
      this.#encoded.set(message, bytes);
    }
    return bytes;
  }

  sizeOf(message: SwimMessage): number {
    return this.bytesOf(message).length;
  }

  encodeTags(tags: Tags): Uint8Array {
    return encodeTags(tags);
  }

  decodeTags(meta: Uint8Array): Tags {
    return decodeTags(meta);
  }
}
