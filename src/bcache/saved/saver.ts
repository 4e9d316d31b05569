import { BytesError } from '#base';
import type { HashedTombstone } from '../core/deletions/hashed-tombstones.ts';
import type { Change } from '../core/record/change.ts';
import { isCounter } from '../core/record/counter.ts';
import { noPeer, StateDonor, StateReceiver } from '../core/replication/state-transfer.ts';
import { CacheError } from '../errors.ts';
import type { Host } from '../node/host.ts';
import { withTimeout } from '../time/wait.ts';
import { openChunks, readChunks, writeChunks } from './file.ts';

/**
 * How long `load` waits for a cluster that sends no state. It must stay well below Fastify's plugin timeout of 10 s.
 */
const joinTimeoutMs = 5_000;

// How an error describes its effect on the cache, in the first and the second pass over the file.
const nothingLoaded = 'nothing was loaded';
const partiallyLoaded = 'the file may be partially loaded. Do not modify it while it is loading';

// Placeholders: unlike a transfer between nodes, a file has no request, peer or timeout.
const noRequestId = 0;
const noTimeMs = 0;

/** Saves and loads cache files, using the same format as a state transfer to a new node. */
export class Saver {
  readonly #host: Host;

  constructor(host: Host) {
    this.#host = host;
  }

  /**
   * Writes the cache to a file. Returns the number of entries in the cache when the write ends, which can differ from
   * the number in the file if the cache changed in the meantime.
   */
  async save(path: string): Promise<number> {
    this.#checkOpen();
    await writeChunks(path, this.#chunks());
    return this.#host.replica.store.entries.size;
  }

  /** Loads a file. Returns the number of loaded entries, or undefined if the file does not exist. */
  async load(path: string): Promise<number | undefined> {
    this.#checkOpen();
    const file = await openChunks(path);
    if (file === undefined) return undefined;
    const { hashedTombstones } = this.#host.replica.store.deletions;
    const { isShared } = this.#host.network;
    try {
      // The file is read twice, so that damage at its end is found before anything is loaded.
      const validator = new StateReceiver(noRequestId, noPeer, noTimeMs);
      const ignore = (): void => {};
      for await (const chunk of readChunks(path, file, nothingLoaded))
        this.#parse(path, nothingLoaded, validator, chunk, ignore, ignore);
      await this.#awaitJoin();
      // Keep all tombstones while loading. Otherwise, those of the file's expired values could overflow the table and
      // cause valid values to be rejected. A node that has just joined a cluster already keeps them.
      if (!isShared) hashedTombstones.keepOverflow();
      const receiver = new StateReceiver(noRequestId, noPeer, noTimeMs);
      let loadedCount = 0;
      for await (const chunk of readChunks(path, file, partiallyLoaded)) {
        this.#checkOpen();
        this.#host.advance();
        const { replica } = this.#host;
        const restore = (change: Change): void => {
          if (replica.restore(change)) loadedCount++;
        };
        this.#parse(path, partiallyLoaded, receiver, chunk, restore, (tombstone) => {
          const stamp = tombstone[1];
          // Advance the cluster time, so that this node's next write wins against the tombstone.
          replica.replicator.observe(stamp);
          hashedTombstones.addFromPeer(tombstone);
        });
        this.#host.changed();
      }
      return loadedCount;
    } finally {
      if (!isShared) hashedTombstones.dropOverflow();
      await file.close();
    }
  }

  /** Waits for the cluster's data, because only the cluster knows what was deleted after the file was saved. */
  async #awaitJoin(): Promise<void> {
    const { options, replica, ready } = this.#host;
    // A node with a duplicate id never becomes ready, and runs standalone.
    const readyOutcome = Promise.allSettled([ready]);
    for (;;) {
      const result = await withTimeout(options.clock, joinTimeoutMs, readyOutcome);
      const isReceivingState = replica.replicator.receiver !== undefined;
      if (result !== undefined || !isReceivingState) return;
    }
  }

  async *#chunks(): AsyncGenerator<Uint8Array> {
    const { replica } = this.#host;
    // A donor is the sending side of a state transfer. It encodes all records in chunks.
    const donor = new StateDonor(noRequestId, noPeer, replica.store, noTimeMs);
    // Reduce the TTL of counters by the time that the machine was suspended. Other values derive their expiry from
    // their deadline, which already accounts for that time.
    const toStored = (record: Change): Change =>
      replica.aging.toStored(isCounter(record.tags) ? replica.aging.shortened(record) : record);
    for (;;) {
      this.#checkOpen();
      this.#host.advance();
      const chunk = donor.chunk(toStored);
      if (chunk === undefined) return;
      yield chunk;
    }
  }

  #parse(
    path: string,
    outcome: string,
    receiver: StateReceiver,
    chunk: Uint8Array,
    onRecord: (change: Change) => void,
    onTombstone: (hashedTombstone: HashedTombstone) => void,
  ): void {
    try {
      receiver.read(chunk, onRecord, onTombstone);
    } catch (cause) {
      if (!(cause instanceof BytesError)) throw cause;
      const message = `cannot load ${path}: ${cause.message}; ${outcome}`;
      throw new CacheError('damaged-file', message, { cause });
    }
  }

  #checkOpen(): void {
    if (this.#host.isClosed) throw new CacheError('closed', 'the cache was closed');
  }
}
