import { utf8 } from '#base';
import { mix } from '../core/deletions/hashed-tombstones.ts';
import { fullKey } from '../core/memory/space.ts';

const fnvOffsetBasis = 0x811c9dc5;
const fnvPrime = 0x01000193;

/**
 * The member that coordinates the fills and updates of a key: the one with the highest hash of its name and the key.
 * All nodes that know the same members choose the same one. If a member joins or leaves, only its own keys move.
 *
 * (Thaler, Ravishankar: A Name-Based Mapping Scheme for Rendezvous, 1996)
 */
export function ownerOf(space: string, key: string, members: Iterable<string>): string {
  const keyBytes = utf8(fullKey(space, key));
  let owner = '';
  let highestScore = -1;
  for (const member of members) {
    const score = hash(utf8(member), hash(keyBytes, fnvOffsetBasis));
    if (score > highestScore || (score === highestScore && member > owner)) {
      owner = member;
      highestScore = score;
    }
  }
  return owner;
}

/** FNV-1a, then `mix`: FNV alone does not scatter names that differ in one digit. */
function hash(bytes: Uint8Array, seed: number): number {
  let value = seed;
  for (const byte of bytes) value = Math.imul(value ^ byte, fnvPrime);
  return mix(value) >>> 0;
}
