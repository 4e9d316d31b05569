import { fromLatin1 } from '#base';

/** Memory limit for the tracked keys. Above it, a full pass is scheduled instead. */
const maxBytes = 128 * 1_048_576;
const keyOverheadBytes = 64;

/**
 * The keys that may have changed in the source, in any of its databases. If keys cannot be tracked, `needsPass`
 * requests a full pass, which is a scan of the whole source.
 */
export class Changes {
  /** The changed keys as Latin-1 strings, by the address of the server that reported them. */
  #keys = new Map<string, Set<string>>();
  #bytes = 0;
  /** Whether changes may have been missed, so that a full pass over the source is required. */
  needsPass = true;
  /** Whether the function libraries may have changed, so that they must be copied again. */
  needsLibraries = false;

  add(address: string, key: Uint8Array): void {
    if (this.#bytes > maxBytes) {
      this.needsPass = true;
      return;
    }
    const keys = this.#keys.get(address) ?? new Set();
    const previousSize = keys.size;
    this.#keys.set(address, keys.add(fromLatin1(key)));
    if (keys.size > previousSize) this.#bytes += key.length + keyOverheadBytes;
  }

  /**
   * Removes the tracked keys, and calls `copy` once per server with the keys that it reported. If `copy` rejects, all
   * the keys are tracked again.
   */
  async take(copy: (address: string, keys: readonly Uint8Array[]) => Promise<void>): Promise<void> {
    const snapshot = Array.from(this.#keys, ([address, names]) => ({
      address,
      keys: Array.from(names, (name) => Buffer.from(name, 'latin1')),
    }));
    this.#keys = new Map();
    this.#bytes = 0;
    try {
      for (const { address, keys } of snapshot) await copy(address, keys);
    } catch (error) {
      for (const { address, keys } of snapshot) for (const key of keys) this.add(address, key);
      throw error;
    }
  }

  /** Discards the tracked keys and schedules a full pass. Call it when a server is no longer followed. */
  forget(): void {
    this.#keys = new Map();
    this.#bytes = 0;
    this.needsPass = true;
  }
}

/** Reports the changes of one server. */
export interface Feed {
  /** Resolves once all changes made so far have been reported. Rejects with a `ConnectionLostError`. */
  catchUp(): Promise<void>;
  close(): void;
}
