import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { concatBytes, utf8 } from '#base';

/** The size of a handshake nonce. */
const nonceBytes = 16;
/** The size of an HMAC-SHA256 proof. */
export const proofBytes = 32;

/** Keys that peers share. Proofs are made with the first one, and accepted with any. */
export type PeerKeys = readonly Uint8Array[];

/** The nonces that the dialing side and the accepting side contributed to a handshake. */
export interface Nonces {
  readonly dialNonce: Uint8Array;
  readonly answerNonce: Uint8Array;
}

/**
 * The side that makes a proof: `dial` opened the connection, and `answer` accepted it. The `busy` variants are for
 * `BusyLinks` connections. Each direction has its own label, which prevents reflection attacks.
 */
type Direction = 'answer' | 'dial' | 'answer-busy' | 'dial-busy';
const labels: Readonly<Record<Direction, Uint8Array>> = {
  answer: utf8('dcache peer answer 1'),
  dial: utf8('dcache peer dial 1'),
  'answer-busy': utf8('dcache busy answer 1'),
  'dial-busy': utf8('dcache busy dial 1'),
};

export function newNonce(): Uint8Array {
  return randomBytes(nonceBytes);
}

/**
 * Computes a proof of knowing `key`: an HMAC-SHA256 of the direction, both nonces and `transcript`. The nonces make it
 * valid for only one connection.
 */
export function prove(
  key: Uint8Array,
  direction: Direction,
  dialNonce: Uint8Array,
  answerNonce: Uint8Array,
  transcript: Uint8Array,
): Uint8Array {
  return createHmac('sha256', key)
    .update(concatBytes([labels[direction], dialNonce, answerNonce, transcript]))
    .digest();
}

/** Whether `proof` was made with any of the keys. More than one key is valid during a key rotation. */
export function verifyProof(
  proof: Uint8Array,
  keys: PeerKeys,
  direction: Direction,
  dialNonce: Uint8Array,
  answerNonce: Uint8Array,
  transcript: Uint8Array,
): boolean {
  let isValid = false;
  for (const key of keys) {
    const expected = prove(key, direction, dialNonce, answerNonce, transcript);
    if (proof.length === expected.length && timingSafeEqual(proof, expected)) isValid = true;
  }
  return isValid;
}
