import { ExpireOnly, type Expiry, ExpiryType, isInteger64, RespError } from '#protocol/commands';
import { requireInteger } from './arguments.ts';

export const noExpiry: Expiry = { type: ExpiryType.never, ms: 0 };

/** The unit of each expiry option, and whether its time is absolute. */
const expiryOptions: Readonly<Record<string, { readonly unitMs: number; readonly isAbsolute: boolean }>> = {
  EX: { unitMs: 1_000, isAbsolute: false },
  PX: { unitMs: 1, isAbsolute: false },
  EXAT: { unitMs: 1_000, isAbsolute: true },
  PXAT: { unitMs: 1, isAbsolute: true },
};

/** The conditions of EXPIRE and HEXPIRE. */
export const expireConditions: ReadonlyMap<string, ExpireOnly> = new Map([
  ['NX', ExpireOnly.ifNone],
  ['XX', ExpireOnly.ifSome],
  ['GT', ExpireOnly.ifLater],
  ['LT', ExpireOnly.ifEarlier],
]);

export function isExpiryWord(word: string): boolean {
  return Object.hasOwn(expiryOptions, word);
}

/** Parses an expiry option such as `EX 10`. The amount must be positive. */
export function parseExpiry(command: string, word: string, time: Uint8Array, nowMs: number): Expiry {
  const amount = requireInteger(time);
  if (amount <= 0n) throw invalidTimeError(command);
  return expiryFromAmount(command, word, amount, nowMs);
}

/** Like `parseExpiry`, but takes a parsed amount, which may be zero or negative. */
export function expiryFromAmount(command: string, word: string, amount: bigint, nowMs: number): Expiry {
  const { unitMs, isAbsolute } = expiryOptions[word]!;
  const ms = amount * BigInt(unitMs);
  const atMs = isAbsolute ? ms : ms + BigInt(Math.floor(nowMs));
  if (!isInteger64(ms) || !isInteger64(atMs)) throw invalidTimeError(command);
  // Clamp times beyond the safe integer range. Such an entry effectively never expires.
  if (atMs > BigInt(Number.MAX_SAFE_INTEGER)) return { type: ExpiryType.at, ms: Number.MAX_SAFE_INTEGER };
  // An expiry time of 0 means no expiry, so use 1 for any earlier time.
  if (isAbsolute || ms <= 0n) return { type: ExpiryType.at, ms: Math.max(1, Number(atMs)) };
  return { type: ExpiryType.after, ms: Number(ms) };
}

export function invalidTimeError(command: string): RespError {
  return new RespError(`ERR invalid expire time in '${command}' command`);
}
