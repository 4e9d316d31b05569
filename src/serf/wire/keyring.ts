import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { equalBytes } from '#base';
import { SerfError } from '../errors.ts';
import { MismatchError, WireError } from './msgpack.ts';

/*
 * The layout of an encrypted message:
 *
 *     ver:u8 │ nonce:12 │ ciphertext │ tag:16          AES-GCM
 *
 * Version 1 encrypts the message as it is. Version 0 first pads it to a multiple of 16 bytes (PKCS #7). We send version
 * 1 and accept both.
 */
const paddedVersion = 0;
const currentVersion = 1;
const nonceBytes = 12;
const tagBytes = 16;
const blockBytes = 16;

/** Number of bytes that encryption adds to a packet. */
export const encryptionOverheadBytes: number = 1 + nonceBytes + tagBytes;

const noAad: Uint8Array = new Uint8Array(0);

/** Maximum number of keys. Every invalid packet costs a decryption attempt with each key. */
const maxKeys = 64;

/**
 * A cluster's encryption keys. The first key encrypts, and all listed keys decrypt. To rotate a key without downtime,
 * install the new key on all members, switch to it, and then remove the old key.
 */
export class Keyring {
  #keys: Uint8Array[] = [];

  /** `keys` needs at least one key with 16, 24 or 32 bytes (AES-128, -192, -256). The first one is used for sending. */
  constructor(keys: readonly Uint8Array[]) {
    for (const key of keys) this.install(key);
    if (this.#keys.length === 0) throw new SerfError('keyring', 'a keyring needs at least one key');
  }

  /** Creates a keyring from keys in base64, as in the `serf` command line. */
  static fromBase64(keys: readonly string[]): Keyring {
    return new Keyring(keys.map(parseKey));
  }

  get keys(): readonly Uint8Array[] {
    return this.#keys;
  }

  get primary(): Uint8Array {
    return this.#keys[0]!;
  }

  toBase64(): string[] {
    return this.#keys.map((key) => Buffer.from(key).toString('base64'));
  }

  has(key: Uint8Array): boolean {
    return this.#keys.some((installedKey) => equalBytes(installedKey, key));
  }

  /** Adds a key at the end. Has no effect if it is already installed. */
  install(key: Uint8Array): void {
    if (!isKeyLength(key.length)) throw new SerfError('keyring', `key must be 16, 24 or 32 bytes, got ${key.length}`);
    if (this.has(key)) return;
    if (this.#keys.length >= maxKeys)
      throw new SerfError('keyring', `the keyring is full; the limit is ${maxKeys} keys`);
    this.#keys.push(new Uint8Array(key));
  }

  /** Uses an installed key for sending. */
  use(key: Uint8Array): void {
    if (!this.has(key)) throw new SerfError('keyring', 'Requested key is not in the keyring');
    this.#keys = [new Uint8Array(key), ...this.#keys.filter((installedKey) => !equalBytes(installedKey, key))];
  }

  /** Removes a key, if it is installed. */
  remove(key: Uint8Array): void {
    if (equalBytes(key, this.primary)) throw new SerfError('keyring', 'Removing the primary key is not allowed');
    this.#keys = this.#keys.filter((installedKey) => !equalBytes(installedKey, key));
  }

  /** Encrypts with the primary key. `aad` is additional data that is authenticated, but not included in the result. */
  encrypt(plaintext: Uint8Array, aad: Uint8Array = noAad): Uint8Array {
    const nonce = randomBytes(nonceBytes);
    const cipher = createCipheriv(algorithm(this.primary), this.primary, nonce, { authTagLength: tagBytes });
    cipher.setAAD(aad);
    return Buffer.concat([
      Uint8Array.of(currentVersion),
      nonce,
      cipher.update(plaintext),
      cipher.final(),
      cipher.getAuthTag(),
    ]);
  }

  /** Decrypts a message with any installed key. Throws a `WireError` if no key matches. */
  decrypt(sealed: Uint8Array, aad: Uint8Array = noAad): Uint8Array {
    const version = sealed[0];
    if (version === undefined || sealed.length < encryptionOverheadBytes)
      throw new MismatchError('key', `encrypted message is too short: ${sealed.length} bytes`);
    if (version > currentVersion) throw new MismatchError('key', `encryption version must be 0 or 1, got ${version}`);
    for (const key of this.#keys) {
      const plaintext = tryDecrypt(key, sealed, aad);
      if (plaintext !== undefined) return version === paddedVersion ? unpad(plaintext) : plaintext;
    }
    throw new MismatchError('key', 'no installed key can decrypt the message: the nodes have different Serf keys');
  }
}

/** Parses a key in base64. */
export function parseKey(text: string): Uint8Array {
  const key = Buffer.from(text, 'base64');
  if (withoutPadding(key.toString('base64')) !== withoutPadding(text.trim()))
    throw new SerfError('keyring', `the key is not valid base64; ${keyFormatHint}`);
  if (!isKeyLength(key.length)) throw new SerfError('keyring', `the key is ${key.length} bytes; ${keyFormatHint}`);
  return new Uint8Array(key);
}

const keyFormatHint = 'it must be 16, 24 or 32 bytes in base64';

function isKeyLength(bytes: number): boolean {
  return bytes === 16 || bytes === 24 || bytes === 32;
}

function tryDecrypt(key: Uint8Array, sealed: Uint8Array, aad: Uint8Array): Uint8Array | undefined {
  const nonce = sealed.subarray(1, 1 + nonceBytes);
  const decipher = createDecipheriv(algorithm(key), key, nonce, { authTagLength: tagBytes });
  decipher.setAAD(aad);
  decipher.setAuthTag(sealed.subarray(sealed.length - tagBytes));
  const plaintext = decipher.update(sealed.subarray(1 + nonceBytes, sealed.length - tagBytes));
  try {
    decipher.final();
  } catch {
    return undefined;
  }
  return plaintext;
}

function unpad(plaintext: Uint8Array): Uint8Array {
  const padding = plaintext[plaintext.length - 1] ?? 0;
  if (padding < 1 || padding > blockBytes || padding > plaintext.length)
    throw new WireError(`padding must be 1 to ${blockBytes} bytes, got ${padding}`);
  return plaintext.subarray(0, plaintext.length - padding);
}

function algorithm(key: Uint8Array): 'aes-128-gcm' | 'aes-192-gcm' | 'aes-256-gcm' {
  if (key.length === 16) return 'aes-128-gcm';
  return key.length === 24 ? 'aes-192-gcm' : 'aes-256-gcm';
}

/** Removes Base64 padding, which is at most two characters. */
function withoutPadding(text: string): string {
  return text.replace(/={1,2}$/, '');
}
