import { collectYoungGarbage, concatBytes, equalBytes, settingName } from '#base';
import { DcacheError } from '#protocol/commands';
import { damageMessage, snapshotFileMagic as magic } from '#state';
import { type DamageListener, Store, StoreError } from '#store';

/** A file may exceed the store's memory limit by this factor plus this many bytes, to allow for its framing. */
const framingFactor = 1.25;
const framingBytes = 1024 * 1024;
/** Received chunks are freed at this interval. Memory is scarce while a node holds both its data and the file. */
const collectionIntervalBytes = 8 * 1024 * 1024;

/**
 * Loads a snapshot file, in chunks of any size, into a separate store, so that no part of a damaged file is used.
 * Throws a `DcacheError`: `bad-argument` if the file is invalid, or `too-large` if it exceeds `maxBytes`.
 */
export class SnapshotFileReader {
  readonly #store = new Store();
  readonly #restorer = this.#store.restore((damage) => this.#onDamage(damage));
  readonly #onDamage: DamageListener;
  readonly #maxBytes: number;
  /** The bytes received so far, or undefined once the header is complete. */
  #partialHeader: Uint8Array | undefined = new Uint8Array();
  #receivedBytes = 0;

  /** Creates a reader for a store limited to `storeBytes`, with a margin for the file's framing. */
  static forStore(storeBytes: number, onWarning: (message: string) => void): SnapshotFileReader {
    return new SnapshotFileReader(Math.floor(storeBytes * framingFactor) + framingBytes, onWarning);
  }

  /**
   * `maxBytes` limits the size of the file, and so the memory that it needs. `onWarning` is called for each damaged
   * entry.
   */
  constructor(maxBytes: number, onWarning: (message: string) => void = () => {}) {
    this.#onDamage = (damage) => onWarning(`the snapshot is damaged: ${damageMessage(damage)}`);
    this.#maxBytes = maxBytes;
  }

  write(chunk: Uint8Array): void {
    this.#receivedBytes += chunk.length;
    if (this.#receivedBytes % collectionIntervalBytes < chunk.length) collectYoungGarbage();
    if (this.#receivedBytes > this.#maxBytes)
      throw new DcacheError(
        'too-large',
        `the snapshot is larger than ${this.#maxBytes} bytes, which exceeds this cluster's memory limit ` +
          `(${settingName('max-bytes')})`,
      );
    if (this.#partialHeader === undefined) {
      this.#feed(chunk);
      return;
    }
    this.#partialHeader = concatBytes([this.#partialHeader, chunk]);
    if (this.#partialHeader.length < magic.length) return;
    const header = this.#partialHeader;
    this.#partialHeader = undefined;
    if (!equalBytes(header.subarray(0, magic.length), magic))
      throw new DcacheError('bad-argument', 'this is not a dcache snapshot: it does not begin with DCACHE1');
    if (header.length > magic.length) this.#feed(header.subarray(magic.length));
  }

  /** Checks that the file is complete and valid, and returns the loaded store. */
  finish(): Store {
    if (this.#partialHeader !== undefined)
      throw new DcacheError(
        'bad-argument',
        `the snapshot is incomplete: it ends after ${this.#receivedBytes} bytes, within its header`,
      );
    rethrowAsBadArgument(() => this.#restorer.finish());
    return this.#store;
  }

  #feed(chunk: Uint8Array): void {
    rethrowAsBadArgument(() => this.#restorer.write(chunk));
  }
}

function rethrowAsBadArgument(run: () => void): void {
  try {
    run();
  } catch (error) {
    if (error instanceof StoreError)
      throw new DcacheError('bad-argument', `cannot read the snapshot: ${error.message}`, { cause: error });
    throw error;
  }
}
