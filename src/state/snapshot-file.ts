import { utf8 } from '#base';

/*
 * The format of a saved snapshot:
 *
 *   0  8 bytes   "DCACHE1\n"
 *   8  the snapshot of the store: frames with a CRC-32 each, then a hash of the state
 *
 * It contains the entries with their revisions and expiry times, and the log time of the snapshot. It contains nothing
 * that belongs to the cluster, such as members and sessions.
 */

export const snapshotFileMagic: Uint8Array = utf8('DCACHE1\n');

/** Yields the snapshot file in chunks of up to about 256 KiB. */
export function* writeSnapshotFile(storeChunks: Iterable<Uint8Array>): Generator<Uint8Array> {
  yield snapshotFileMagic;
  yield* storeChunks;
}
