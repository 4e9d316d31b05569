import { createHash, randomBytes, randomInt } from 'node:crypto';

/** The ID for a new cluster: 64 random bits in hexadecimal. */
export function newClusterId(): string {
  return randomBytes(8).toString('hex');
}

/** The Raft ID for a new node: a random integer from 1 to 2^52-1, so that it is almost certainly new. */
export function newRaftId(): number {
  return randomInt(0, 2 ** 26) * 2 ** 26 + randomInt(1, 2 ** 26);
}

/**
 * The seed of the key hash. All nodes of a cluster use it, so that each can continue the scan of another.
 * (docs/design/store.md#key-order)
 */
export function keySeedOf(cluster: string): number {
  return createHash('sha256').update(`key seed ${cluster}`).digest().readUIntBE(0, 6);
}

/**
 * The revision at which a cluster begins, so that the ETags, revisions and session IDs of an earlier cluster match
 * nothing in it. It is at most 2^30, which V8 still keeps as a small integer. (docs/design/log.md#revisions)
 */
export function firstRevisionOf(cluster: string): number {
  return 1 + (createHash('sha256').update(`first revision ${cluster}`).digest().readUInt32BE() >>> 2);
}
