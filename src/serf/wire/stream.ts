import { ByteWriter } from '#base';
import type { PushPullState, SwimMessage } from '../core/message.ts';
import { decodeMessage } from './codec.ts';
import { compressMessage, decompressMessage } from './compress.ts';
import { encryptionOverheadBytes } from './keyring.ts';
import { MismatchError, MsgpackReader, MsgpackWriter, TruncatedError, WireError } from './msgpack.ts';
import { encodeLabel, type PacketOptions, stripLabel } from './packet.ts';
import { PushPullReader } from './push-pull.ts';
import { decodeSwim, MessageType } from './swim-message.ts';

/*
 * A stream contains one message in each direction:
 *
 *     [f4 │ len:u8 │ label]        only from the dialing side
 *     plain        type:u8 │ body
 *     compressed   09 │ {Algo, Buf}
 *     encrypted    0a │ len:u32 │ ver │ nonce:12 │ ciphertext │ tag:16      AAD: 0a, len, label
 */
export type StreamMessage =
  | SwimMessage
  | { readonly type: 'push-pull'; readonly state: PushPullState }
  /** The peer rejected the request for the given reason. */
  | { readonly type: 'error'; readonly error: string };

/** The type byte and the length that precede a label. */
const labelHeaderBytes = 2;
/** The type byte and the length that precede an encrypted ("sealed") message. */
const sealedHeaderBytes = 5;
const maxSealedBytes = 20 * 1024 * 1024;
const maxDecompressedBytes = 40 * 1024 * 1024;
/** Maximum size of pings, acks and rejections. */
const maxSmallBytes = 64 * 1024;
const maxUserBytes = 20 * 1024 * 1024;

/** The direction of a message. The side that opened the connection sends the request. */
export type StreamPart = 'request' | 'response';

/** Encodes a message for a stream. */
export function encodeStream(
  message: Uint8Array,
  options: PacketOptions & { readonly compress: boolean },
  part: StreamPart = 'request',
): Uint8Array {
  const plain = options.compress ? compressMessage(message) : message;
  const { keyring, label } = options;
  const out = new ByteWriter(plain.length + 64);
  if (part === 'request') out.raw(encodeLabel(label));
  if (keyring === undefined) return out.raw(plain).finish();
  const sealedBytes = plain.length + encryptionOverheadBytes;
  const head = new ByteWriter(sealedHeaderBytes).u8(MessageType.encrypt).u32(sealedBytes).finish();
  return out
    .raw(head)
    .raw(keyring.encrypt(plain, Buffer.concat([head, label])))
    .finish();
}

/** Encodes the rejection of a stream: type `0d` followed by the map {Error}. */
export function encodeRejection(error: string): Uint8Array {
  return new MsgpackWriter().u8(MessageType.error).map(1).text('Error').text(error).copy();
}

/**
 * Collects received bytes until the message is complete. Peers do not close their direction of the stream, so the end
 * must be detected from the bytes. `maxBytes` limits the collected size.
 *
 * bcache 0.13.0 also sends the label before a response, so both forms are accepted.
 */
export class StreamReader {
  readonly #options: PacketOptions;
  readonly #maxBytes: number;
  readonly #direction: StreamPart;
  #buffer: Uint8Array = new Uint8Array(2048);
  #length = 0;
  #pushPull: PushPullReader | undefined;
  /** Decoding is not retried until this many bytes have arrived, which keeps small chunks cheap. */
  #neededBytes = 0;

  constructor(options: PacketOptions, maxBytes: number, part: StreamPart = 'request') {
    this.#options = options;
    this.#maxBytes = maxBytes;
    this.#direction = part;
  }

  /** Number of collected bytes. */
  get length(): number {
    return this.#length;
  }

  /** Returns the message when it is complete. Throws a `WireError` as soon as the bytes are invalid. */
  push(chunk: Uint8Array): StreamMessage | undefined {
    if (this.#length + chunk.length > this.#maxBytes)
      throw new WireError(`stream exceeds the limit of ${this.#maxBytes} bytes`);
    if (this.#length + chunk.length > this.#buffer.length) {
      const newBuffer = new Uint8Array(Math.max(2 * this.#buffer.length, this.#length + chunk.length));
      newBuffer.set(this.#buffer.subarray(0, this.#length));
      this.#buffer = newBuffer;
    }
    this.#buffer.set(chunk, this.#length);
    this.#length += chunk.length;
    return this.#length < this.#neededBytes ? undefined : this.#read();
  }

  /** Tries to decode the buffered bytes. Returns undefined if more are needed. */
  #read(): StreamMessage | undefined {
    const { keyring, label } = this.#options;
    const received = this.#buffer.subarray(0, this.#length);
    if (received.length === 0) return undefined;
    const isUnlabeledResponse = this.#direction === 'response' && received[0] !== MessageType.label;
    const bytes = isUnlabeledResponse ? received : this.#stripLabel(received);
    if (bytes === undefined) return undefined;
    if (bytes[0] === MessageType.encrypt) {
      if (keyring === undefined)
        throw new MismatchError('key', 'Remote state is encrypted and encryption is not configured');
      if (bytes.length < sealedHeaderBytes) return undefined;
      const sealedBytes = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
      if (sealedBytes > maxSealedBytes)
        throw new WireError(`encrypted message is ${sealedBytes} bytes; the limit is ${maxSealedBytes}`);
      if (bytes.length < sealedHeaderBytes + sealedBytes) return undefined;
      const aad = Buffer.concat([bytes.subarray(0, sealedHeaderBytes), label]);
      return readWhole(keyring.decrypt(bytes.subarray(sealedHeaderBytes, sealedHeaderBytes + sealedBytes), aad));
    }
    if (keyring !== undefined)
      throw new MismatchError('key', 'Encryption is configured but remote state is not encrypted');
    return this.#readPlain(bytes);
  }

  /** The bytes after the label. Undefined until the label and at least one more byte have arrived. */
  #stripLabel(received: Uint8Array): Uint8Array | undefined {
    const { label } = this.#options;
    if (label.length > 0) {
      if (received.length < labelHeaderBytes) return undefined;
      // Wait for the rest only if the type and length match. Otherwise, `stripLabel` throws right away.
      const hasExpectedHeader = received[0] === MessageType.label && received[1] === label.length;
      if (hasExpectedHeader && received.length <= labelHeaderBytes + label.length) return undefined;
    }
    return stripLabel(received, label);
  }

  #readPlain(bytes: Uint8Array): StreamMessage | undefined {
    if (bytes[0] === MessageType.pushPull) {
      this.#pushPull ??= new PushPullReader();
      const result = this.#pushPull.read(bytes);
      if (result !== undefined) return { type: 'push-pull', state: result.state };
      return this.#waitForBytes(bytes, this.#pushPull.neededBytes);
    }
    try {
      return readWhole(bytes);
    } catch (error) {
      const isSmall = bytes[0] !== MessageType.compress && bytes[0] !== MessageType.user;
      if (!(error instanceof TruncatedError) || (isSmall && bytes.length > maxSmallBytes)) throw error;
      // Retry a small message after every chunk, so that its size limit applies whatever length it declares.
      return this.#waitForBytes(bytes, isSmall ? 0 : error.neededBytes);
    }
  }

  /** Defers decoding until the message has `neededBytes` bytes. `bytes` is the message so far, without the label. */
  #waitForBytes(bytes: Uint8Array, neededBytes: number): undefined {
    this.#neededBytes = this.#length - bytes.length + neededBytes;
    return undefined;
  }
}

/** Decodes a complete message. */
function readWhole(bytes: Uint8Array): StreamMessage {
  switch (bytes[0]) {
    case MessageType.compress: {
      const { message } = decompressMessage(bytes, maxDecompressedBytes);
      if (message[0] === MessageType.compress) throw new WireError('nested compression is not allowed');
      try {
        return readWhole(message);
      } catch (error) {
        // The message is complete, so missing bytes cannot arrive.
        if (error instanceof TruncatedError) throw new WireError(error.message, { cause: error });
        throw error;
      }
    }
    case MessageType.pushPull: {
      const result = new PushPullReader().read(bytes);
      if (result === undefined) throw new WireError('push/pull message is truncated');
      return { type: 'push-pull', state: result.state };
    }
    case MessageType.ping:
    case MessageType.ack:
      return decodeSwim(bytes);
    case MessageType.user: {
      const reader = new MsgpackReader(bytes, 1);
      let length = 0;
      reader.struct((key) => {
        if (key !== 'UserMsgLen') return false;
        length = reader.uint(maxUserBytes);
        return true;
      });
      const body = reader.verbatim(length);
      return decodeMessage(Buffer.concat([Uint8Array.of(MessageType.user), body]));
    }
    case MessageType.error: {
      const reader = new MsgpackReader(bytes, 1);
      let error = '';
      reader.struct((key) => {
        if (key !== 'Error') return false;
        error = reader.text();
        return true;
      });
      return { type: 'error', error };
    }
    default:
      throw new WireError(`message type ${bytes[0]} is not allowed on a stream`);
  }
}
