import { createHash, randomBytes, randomInt } from 'node:crypto';

/** Generates the ID for a new cluster: 64 random bits in hexadecimal. */
export function newClusterId(): string {
  return randomBytes(8).toString('hex');
}

/** Generates the Raft ID for a new node: a random integer from 1 to 2^52-1, so that it is almost certainly unique. */
export function newRaftId(): number {
  return randomInt(0, 2 ** 26) * 2 ** 26 + randomInt(1, 2 ** 26);
}

/**
 * Derives the key hash seed. All nodes in a cluster share it, so that a scan started on one node can continue on
 * another (docs/design/store.md#key-order).
 */
export function keySeedOf(cluster: string): number {
  return createHash('sha256').update(`key seed ${cluster}`).digest().readUIntBE(0, 6);
}

/**
 * Derives a cluster's initial revision, so that ETags, revisions and session IDs from an earlier cluster match nothing
 * in it. The result is at most 2^30, which V8 still stores as a small integer (docs/design/log.md#revisions).
 */
export function firstRevisionOf(cluster: string): number {
  return 1 + (createHash('sha256').update(`first revision ${cluster}`).digest().readUInt32BE() >>> 2);
}
