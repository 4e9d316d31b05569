import { hkdfSync } from 'node:crypto';
import { ArgumentError } from '#base';

export const keyIdBytes = 8;

/** Gossip tags are small, so they list only this many keys, each by a prefix of its ID. */
const maxLabels = 5;
const labelLength = 6;
const labelOf = (key: BackupKey | undefined): string => key?.id.slice(0, labelLength) ?? 'none';

export interface BackupKey {
  /** The key's public ID in hexadecimal, which is stored in each encrypted object. */
  readonly id: string;
  readonly bytes: Uint8Array;
}

/**
 * A backup's encryption keys. All keys decrypt, and the first key encrypts once every instance has it. The word `none`
 * stands for unencrypted objects.
 */
export class BackupKeys {
  /** The key for new objects. Undefined if they are not encrypted. */
  readonly encryptionKey: BackupKey | undefined;
  /** Whether unencrypted objects may be read, because the keys include `none`. */
  readonly acceptsUnencrypted: boolean;
  /** The keys in configured order, with undefined for `none`. */
  readonly #keys: readonly (BackupKey | undefined)[];
  /** The setting's name, for messages. */
  readonly #option: string;

  /**
   * Parses the keys. Each string may hold several, separated by spaces or commas. Throws a `TypeError` that mentions
   * `option`, but never a key.
   */
  constructor(keyTexts: readonly (string | undefined)[] = [], option = 'the backup key') {
    const words = keyTexts.join(' ').match(/[^\s,]+/g) ?? ['none'];
    this.#keys = words.map((word, index) => {
      if (word === 'none') return undefined;
      // 32 bytes take 43 characters in base64 or base64url, plus optional padding.
      if (!/^[\w+/-]{43}=?$/.test(word))
        throw new ArgumentError(
          `${option} has an invalid key at position ${index + 1}; ` +
            'each key must be 32 random bytes in base64 (openssl rand -base64 32) or the word none',
        );
      const bytes = Buffer.from(word, 'base64');
      return {
        id: Buffer.from(hkdfSync('sha256', bytes, '', 'dcache backup key id', keyIdBytes)).toString('hex'),
        bytes,
      };
    });
    this.#option = option;
    this.encryptionKey = this.#keys[0];
    this.acceptsUnencrypted = this.#keys.includes(undefined);
  }

  /** Short, non-secret labels for the keys, in configured order. Undefined if there is only `none`. */
  get labels(): string[] | undefined {
    return this.#keys.some(Boolean) ? this.#keys.slice(0, maxLabels).map(labelOf) : undefined;
  }

  find(id: string | undefined): BackupKey | undefined {
    return this.#keys.find((key) => key?.id === id);
  }

  /**
   * Explains how to read an object whose key is missing. The text starts with "is", so the caller must put the object's
   * name before it. An undefined `id` means that the object is unencrypted.
   */
  adviceFor(id: string | undefined): string {
    if (id === undefined)
      return `is not encrypted; to read it, add the word none to ${this.#option}, before the key. To start encrypting, move the key to the front once all instances have it`;
    const ids = this.#keys.flatMap((key) => key?.id ?? []);
    const configuredKeys = ids.length === 0 ? 'no key' : `only ${ids.join(', ')}`;
    const orderAdvice = ids.length === 0 ? '' : '. List it first to keep it as the active key';
    return `is encrypted with key id ${id}; add that key to ${this.#option}, which contains ${configuredKeys}${orderAdvice}`;
  }
}
