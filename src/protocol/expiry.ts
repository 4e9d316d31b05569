/** When a key or hash field expires. Log time is the clock that all nodes share, given by the log's timestamps. */
import type { ByteReader, ByteWriter } from '#base';
import { checkRange } from './codec-checks.ts';

// Append only: these numbers are in the log.
export const ExpiryType = {
  /** Keeps the current expiry. A new entry gets the command's `newTtlMs`, or else never expires. */
  keep: 0,
  never: 1,
  /** `ms` milliseconds after the log entry's timestamp. */
  after: 2,
  /** At the absolute log time `ms`, in Unix milliseconds. */
  at: 3,
} as const;
export type ExpiryType = (typeof ExpiryType)[keyof typeof ExpiryType];

export interface Expiry {
  readonly type: ExpiryType;
  /** 0 for `keep` and `never`. */
  readonly ms: number;
}

export const keepExpiry: Expiry = { type: ExpiryType.keep, ms: 0 };

/** Returns an expiry at the absolute log time `ms`. 0 means never. */
export function atTime(ms: number): Expiry {
  return { type: ms === 0 ? ExpiryType.never : ExpiryType.at, ms };
}

/** The condition under which an expiry is changed. Append only: these numbers are in the log. */
export const ExpireOnly = {
  always: 0,
  /** Only if the entry has no time to live. */
  ifNone: 1,
  /** Only if the entry has a time to live. */
  ifSome: 2,
  /** Only if the new expiry is later than the current one. An entry without a TTL counts as expiring last. */
  ifLater: 3,
  ifEarlier: 4,
} as const;
export type ExpireOnly = (typeof ExpireOnly)[keyof typeof ExpireOnly];

export function writeExpiry(writer: ByteWriter, { type, ms }: Expiry): void {
  writer.u8(checkRange(type, ExpiryType.at, 'expiry')).varint(ms);
}

export function readExpiry(reader: ByteReader): Expiry {
  return { type: checkRange(reader.u8(), ExpiryType.at, 'expiry') as ExpiryType, ms: reader.varint() };
}

/** Validates an encoded expiry condition. Throws a `BytesError` if it is unknown. */
export function toExpireCondition(only: number): ExpireOnly {
  return checkRange(only, ExpireOnly.ifEarlier, 'expiry condition') as ExpireOnly;
}
