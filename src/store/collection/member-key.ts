import { createHash } from 'node:crypto';
import { seededHash } from '../hashing/hash.ts';
import { allocate } from './item-copy.ts';

/**
 * The longest member that is stored whole in a page. This limit and the functions below are part of the collection
 * format, so they must not change.
 */
export const MAX_MEMBER_BYTES = 400;
const HASH_BYTES = 32;
const PREFIX_BYTES = MAX_MEMBER_BYTES + 1 - HASH_BYTES;

/**
 * The hash that orders the members of hashes and sets. It has no secret seed, because the order must be equal on all
 * replicas. Members with equal hashes only cost longer comparisons.
 */
export const memberHash: (bytes: Uint8Array, at: number, length: number) => number = seededHash(0);

/**
 * Returns a member's tree key: the member itself if it is short, or else its prefix followed by its SHA-256 hash. A
 * long member's key is longer than any short member, so the two kinds cannot collide.
 */
export function memberKey(member: Uint8Array): Uint8Array {
  if (member.length <= MAX_MEMBER_BYTES) return member;
  const key = allocate(PREFIX_BYTES + HASH_BYTES);
  key.set(member.subarray(0, PREFIX_BYTES));
  key.set(createHash('sha256').update(member).digest(), PREFIX_BYTES);
  return key;
}
