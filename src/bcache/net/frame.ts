import { type CipherGCM, createCipheriv, createDecipheriv, type DecipherGCM } from 'node:crypto';
import { FrameReader } from '#base';
import { CacheError } from '../errors.ts';

/** Maximum size of a message on a stream, and the maximum before the other side has authenticated. */
export const maxMessageBytes: number = 40 * 1024 * 1024;
export const maxHandshakeBytes: number = 4_096;
const lengthPrefixBytes = 4;
const authTagBytes = 16;
const nonceBytes = 12;
/** The frame number fills the end of the nonce. This is the largest size that `writeUIntBE` supports. */
const frameNumberBytes = 6;

/** Returns `u32 length, message`. All peers can share the buffer if the streams are not encrypted. */
export function frame(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(lengthPrefixBytes + message.length);
  framed.writeUInt32BE(message.length, 0);
  framed.set(message, lengthPrefixBytes);
  return framed;
}

/**
 * Creates a reader that delivers each message in its own buffer. Its `push` method throws a `CacheError` if a message
 * exceeds `maxBytes`.
 */
export function createMessageReader(maxBytes: number, onMessage: (message: Uint8Array) => void): FrameReader {
  return new FrameReader(
    maxBytes,
    (bytes, start, end) => {
      // A message that arrived in several parts already has its own memory.
      const ownsBuffer =
        bytes.buffer.byteLength === bytes.length && start === lengthPrefixBytes && end === bytes.length;
      onMessage(
        ownsBuffer ? new Uint8Array(bytes.buffer, lengthPrefixBytes) : new Uint8Array(bytes.subarray(start, end)),
      );
    },
    (message) => new CacheError('nonsense', message),
  );
}

/**
 * Encrypts or decrypts the frames of one direction of a stream with AES-256-GCM. `seal` and `open` advance the same
 * counter, so use only one of them on each object. The nonce is the number of the frame, so a lost, repeated or
 * reordered frame cannot be decrypted. Each direction must have its own key, so that no nonce is used twice.
 */
export class FrameCipher {
  readonly #key: Buffer;
  #frameNumber = 0;

  constructor(key: Buffer) {
    this.#key = key;
  }

  seal(message: Uint8Array): Buffer {
    const cipher: CipherGCM = createCipheriv('aes-256-gcm', this.#key, this.#nextNonce());
    return Buffer.concat([cipher.update(message), cipher.final(), cipher.getAuthTag()]);
  }

  open(sealed: Uint8Array): Uint8Array {
    if (sealed.length < authTagBytes)
      throw new CacheError('nonsense', `encrypted frame is too short: ${sealed.length} bytes`);
    const decipher: DecipherGCM = createDecipheriv('aes-256-gcm', this.#key, this.#nextNonce());
    decipher.setAuthTag(sealed.subarray(sealed.length - authTagBytes));
    const body = decipher.update(sealed.subarray(0, sealed.length - authTagBytes));
    try {
      decipher.final();
    } catch (error) {
      throw new CacheError('nonsense', 'failed to decrypt a frame with the stream key', { cause: error });
    }
    return new Uint8Array(body);
  }

  #nextNonce(): Buffer {
    const nonce = Buffer.alloc(nonceBytes);
    nonce.writeUIntBE(this.#frameNumber++, nonceBytes - frameNumberBytes, frameNumberBytes);
    return nonce;
  }
}
