import { readFile, rename, writeFile } from 'node:fs/promises';
import { fileRemedy } from '#base';
import { SerfError } from './errors.ts';
import type { QueryHandle } from './query.ts';
import { decodeKeyRequest, decodeKeyResponse, encodeKeyRequest, type KeyResponse } from './wire/internal.ts';
import { Keyring, parseKey } from './wire/keyring.ts';
import { WireError } from './wire/msgpack.ts';

/** The responses of all members to a key operation. */
export interface KeyReport {
  /** Number of live members. */
  readonly nodes: number;
  /** Number of members that responded. */
  readonly answers: number;
  /** Number of responses that were invalid or reported an error. */
  readonly errors: number;
  /** The message returned by each member, by member name. */
  readonly messages: ReadonlyMap<string, string>;
  /** For `list`: the number of members that have each base64 key. */
  readonly keys: ReadonlyMap<string, number>;
  /** For `list`: the number of members that encrypt with each key. */
  readonly primaryKeys: ReadonlyMap<string, number>;
}

export interface KeyManagerSetup {
  /** Undefined if gossip is not encrypted. */
  readonly keyring: Keyring | undefined;
  /** Where key changes are saved. If undefined, they last only until the node stops. */
  readonly file: string | undefined;
  readonly query: (name: string, payload: Uint8Array) => QueryHandle;
  readonly memberCount: () => number;
}

/**
 * Manages the keys of the whole pool. Each operation asks all members, including this one. To change the key, `install`
 * the new one, `use` it, then `remove` the old one. Check the report after each step.
 *
 * It also applies the key queries that this member receives (`answer`), and saves changes to the keyring file.
 */
export class KeyManager {
  readonly #setup: KeyManagerSetup;
  /** The most recent write to the keyring file. Writes are serialized. */
  #lastSave: Promise<void> = Promise.resolve();

  constructor(setup: KeyManagerSetup) {
    this.#setup = setup;
  }

  get isEncrypted(): boolean {
    return this.#setup.keyring !== undefined;
  }

  /** Adds the key to all members. `key` is in base64. */
  install(key: string): Promise<KeyReport> {
    return this.#queryAll('_serf_install-key', parseKey(key));
  }

  /** Makes all members use the key for sending. */
  use(key: string): Promise<KeyReport> {
    return this.#queryAll('_serf_use-key', parseKey(key));
  }

  /** Removes the key from all members. */
  remove(key: string): Promise<KeyReport> {
    return this.#queryAll('_serf_remove-key', parseKey(key));
  }

  /** Reports which keys the members have. */
  list(): Promise<KeyReport> {
    return this.#queryAll('_serf_list-keys', new Uint8Array(0));
  }

  /** Applies a key query to this member's keyring, saves any change, and returns the response. */
  async answer(query: string, payload: Uint8Array): Promise<KeyResponse> {
    const { keyring } = this.#setup;
    const failure = (message: string): KeyResponse => ({ ok: false, message, keys: [], primary: '' });
    if (keyring === undefined) return failure('Keyring is empty (encryption not enabled)');
    try {
      if (query === '_serf_list-keys') {
        const keys = keyring.toBase64();
        return { ok: true, message: '', keys, primary: keys[0]! };
      }
      const key = decodeKeyRequest(payload);
      if (query === '_serf_install-key') keyring.install(key);
      else if (query === '_serf_use-key') keyring.use(key);
      else keyring.remove(key);
      await this.#save(keyring);
      return { ok: true, message: '', keys: [], primary: '' };
    } catch (error) {
      if (error instanceof SerfError || error instanceof WireError) return failure(error.message);
      throw error;
    }
  }

  #save(keyring: Keyring): Promise<void> {
    const { file } = this.#setup;
    if (file === undefined) return Promise.resolve();
    const save = this.#lastSave.then(() => writeKeyring(keyring, file));
    // The caller handles a failure. It must not prevent later writes.
    this.#lastSave = save.catch(() => {});
    return save;
  }

  async #queryAll(name: string, key: Uint8Array): Promise<KeyReport> {
    const nodes = this.#setup.memberCount();
    const messages = new Map<string, string>();
    const keys = new Map<string, number>();
    const primaryKeys = new Map<string, number>();
    let answers = 0;
    let errors = 0;
    const handle = this.#setup.query(name, encodeKeyRequest(key));
    for await (const item of handle) {
      if (item.type !== 'response') continue;
      answers++;
      try {
        const response = decodeKeyResponse(item.payload);
        if (!response.ok) errors++;
        if (response.message !== '') messages.set(item.from, response.message);
        for (const listedKey of response.keys) keys.set(listedKey, (keys.get(listedKey) ?? 0) + 1);
        if (response.primary !== '') primaryKeys.set(response.primary, (primaryKeys.get(response.primary) ?? 0) + 1);
      } catch (error) {
        if (!(error instanceof WireError)) throw error;
        errors++;
        messages.set(item.from, error.message);
      }
      // All members have responded, so do not wait for the timeout.
      if (answers >= nodes) break;
    }
    return { nodes, answers, errors, messages, keys, primaryKeys };
  }
}

/** Loads the keys from the file. If it does not exist, creates it with the keys in `configuredKeyring`. */
export async function loadKeyring(
  configuredKeyring: Keyring | undefined,
  file: string | undefined,
): Promise<Keyring | undefined> {
  if (file === undefined) return configuredKeyring;
  let text: string;
  try {
    text = await readFile(file, 'utf8');
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ENOENT' || configuredKeyring === undefined)
      throw new SerfError(
        'keyring',
        `cannot read the keyring file ${file}: ${(cause as Error).message}; ${fileRemedy(cause as Error)}`,
        { cause },
      );
    await writeKeyring(configuredKeyring, file);
    return configuredKeyring;
  }
  let keys: unknown;
  try {
    keys = JSON.parse(text);
  } catch {
    // Do not attach the parser's error as the cause, because it quotes the keys.
    throw new SerfError(
      'keyring',
      `the keyring file ${file} is not valid JSON; it must contain an array of base64 keys`,
    );
  }
  if (!Array.isArray(keys) || !keys.every((key) => typeof key === 'string'))
    throw new SerfError('keyring', `the keyring file ${file} must contain an array of base64 keys`);
  return Keyring.fromBase64(keys);
}

async function writeKeyring(keyring: Keyring, file: string): Promise<void> {
  const temporaryFile = `${file}.new`;
  try {
    await writeFile(temporaryFile, `${JSON.stringify(keyring.toBase64(), null, 2)}\n`, { mode: 0o600, flush: true });
    await rename(temporaryFile, file);
  } catch (cause) {
    throw new SerfError(
      'keyring',
      `cannot write the keyring file ${file}: ${(cause as Error).message}; ${fileRemedy(cause as Error)}`,
      { cause },
    );
  }
}
