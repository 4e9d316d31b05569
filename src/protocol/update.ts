/**
 * Operations that read and write the value of a key atomically. An `UpdateCommand` carries one of them through the log,
 * and "the reply" below is that command's `Reply`.
 */

import { fromLatin1 } from '#base';
import type { ExpireOnly, Expiry } from './expiry.ts';
import type { ItemsChange } from './items-update.ts';

// Append only: these numbers are in the log.
export const UpdateType = {
  add: 1,
  append: 2,
  setRange: 3,
  replace: 4,
  expire: 5,
  items: 6,
  move: 7,
  /** Used only in the encoding, as a prefix for an update that has an `event`. */
  named: 8,
} as const;
export type UpdateType = (typeof UpdateType)[keyof typeof UpdateType];

/**
 * Event names for Redis's keyspace notifications. Some commands are logged as a more general update, such as SETBIT as
 * a `setRange`. The update's `event` then names the original command. Append only: the log stores indexes into this
 * array.
 */
export const valueEvents = ['incrby', 'incrbyfloat', 'append', 'setrange', 'setbit', 'pfadd', 'restore'] as const;
export type ValueEvent = (typeof valueEvents)[number];

export type Update =
  /**
   * Increments a decimal 64-bit integer. The reply's `value` is the sum as text. A missing key counts as 0. `expiry`
   * applies only to a new entry.
   */
  | { readonly type: typeof UpdateType.add; readonly amount: bigint; readonly expiry: Expiry }
  /** Appends bytes to the value. The reply's `count` is the new length. A missing key counts as empty. */
  | {
      readonly type: typeof UpdateType.append;
      readonly bytes: Uint8Array;
      /** The size limit for the resulting value. Above it, the reply is `tooLarge` and nothing changes. */
      readonly maxBytes: number;
    }
  /** Writes bytes at `offset`, filling any gap with zeros. The reply's `count` is the new length. */
  | {
      readonly type: typeof UpdateType.setRange;
      readonly offset: number;
      readonly bytes: Uint8Array;
      /** The size limit for the resulting value, as for `append`. */
      readonly maxBytes: number;
      /** The keyspace event to report instead of `setrange`. */
      readonly event?: ValueEvent | undefined;
    }
  /**
   * Replaces the value. The reply's `value` is the old value, if any. If `event` is set, the new value was computed by
   * a command that has already checked the old one. In that case, a collection can also be replaced, and the reply has
   * no value.
   */
  | {
      readonly type: typeof UpdateType.replace;
      readonly value: Uint8Array;
      /** The 32 bits that the protocols store with the value, as in `SetCommand`. */
      readonly flags: number;
      readonly expiry: Expiry;
      readonly event?: ValueEvent | undefined;
    }
  /** Changes the TTL. The reply's `count` is 1, or 0 if the `only` condition is not met. */
  | { readonly type: typeof UpdateType.expire; readonly expiry: Expiry; readonly only: ExpireOnly }
  | ItemsUpdate
  | MoveUpdate;

/** Modifies a hash, set, sorted set, list or stream. */
export interface ItemsUpdate extends ItemsChange {
  readonly type: typeof UpdateType.items;
}

/** Renames or copies an entry of any type, keeping its expiry. The command's key is the source. */
export interface MoveUpdate {
  readonly type: typeof UpdateType.move;
  /** The destination key. */
  readonly to: Uint8Array;
  /** Whether to fail with `preconditionFailed` if the destination exists, instead of overwriting it. */
  readonly isCareful: boolean;
  /** Set to keep the source entry, which makes this a copy. */
  readonly keeps?: true;
}

const minInteger64 = -(2n ** 63n);
const maxInteger64 = 2n ** 63n - 1n;
/** A sign and 19 digits. */
const maxInteger64Length = 20;
const minusSign = 0x2d;
const digitZero = 0x30;

/** Parses a canonical decimal 64-bit integer. Returns undefined for anything else, including `+1`, `01` and `-0`. */
export function parseInteger(bytes: Uint8Array): bigint | undefined {
  if (bytes.length === 0 || bytes.length > maxInteger64Length) return undefined;
  const isNegative = bytes[0] === minusSign;
  const digitsStart = Number(isNegative);
  if (digitsStart === bytes.length || (bytes[digitsStart] === digitZero && bytes.length > 1)) return undefined;
  let amount = 0;
  for (let at = digitsStart; at < bytes.length; at++) {
    const digit = bytes[at]! - digitZero;
    if (digit < 0 || digit > 9) return undefined;
    amount = amount * 10 + digit;
  }
  if (amount <= Number.MAX_SAFE_INTEGER) return BigInt(isNegative ? -amount : amount);
  const value = BigInt(fromLatin1(bytes));
  return isInteger64(value) ? value : undefined;
}

export function isInteger64(value: bigint): boolean {
  return value >= minInteger64 && value <= maxInteger64;
}
