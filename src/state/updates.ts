import { concatBytes, maxEagerBytes, utf8, valueLength, withLarge } from '#base';
import {
  ExpireOnly,
  type Expiry,
  ExpiryType,
  hasTypePrefix,
  type ItemsUpdate,
  isInteger64,
  type MoveUpdate,
  parseInteger,
  type Reply,
  ReplyType,
  splitTyped,
  type Update,
  UpdateType,
} from '#protocol/commands';
import type { Entry as StoredEntry } from '#store';
import { type EntryContent, expiresAfter } from './keyspace.ts';
import type { ReplyFields } from './ok-with.ts';
import { PatchedValue } from './patched-value.ts';

type Entry = Omit<StoredEntry, 'valueBytes' | 'collection'> & { readonly collection?: unknown };

/** Updates to a single entry's value or expiry. */
export type ValueUpdate = Exclude<Update, ItemsUpdate | MoveUpdate>;

/**
 * The result of an update: new content and extra reply fields, a new expiry time, or a `refusal`, which is the reply to
 * return without changing anything.
 */
export type Outcome =
  | { readonly refusal: Reply }
  | { readonly write: EntryContent; readonly replyFields: ReplyFields }
  | { readonly expiresAtMs: number };

const notInteger: Outcome = { refusal: { type: ReplyType.notInteger, revision: 0 } };
/** `count` distinguishes a 64-bit overflow from a non-numeric value. */
const overflow: Outcome = { refusal: { type: ReplyType.notInteger, revision: 0, count: 1 } };
const wrongType: Outcome = { refusal: { type: ReplyType.wrongType, revision: 0 } };
const tooLarge: Outcome = { refusal: { type: ReplyType.tooLarge, revision: 0 } };

/** Whether an update's result is independent of the old entry, which therefore need not be read. */
export function isOverwrite(update: ValueUpdate): boolean {
  return update.type === UpdateType.replace && update.event !== undefined && update.expiry.type !== ExpiryType.keep;
}

/**
 * Computes an update's outcome. It is pure, so all replicas get the same result. A new entry expires at
 * `newExpiresAtMs` unless the update specifies an expiry.
 */
export function applyUpdate(
  entry: Entry | undefined,
  update: ValueUpdate,
  stampMs: number,
  newExpiresAtMs = 0,
): Outcome {
  const currentExpiresAtMs = entry?.expiresAtMs ?? newExpiresAtMs;
  // A replacement with an `event` stores a value that was already computed. Without one, it returns the old value, so
  // the entry must be a string.
  const acceptsAnyType =
    update.type === UpdateType.expire || (update.type === UpdateType.replace && update.event !== undefined);
  if (entry?.collection && !acceptsAnyType) return wrongType;
  switch (update.type) {
    case UpdateType.add:
      return add(entry, update.amount, expiresAt(update.expiry, currentExpiresAtMs, stampMs));
    case UpdateType.append:
      return writeAt(entry, update, bareLength(entry), newExpiresAtMs);
    case UpdateType.setRange:
      return writeAt(entry, update, update.offset, newExpiresAtMs);
    case UpdateType.replace: {
      const { value, flags, expiry, event } = update;
      const replyFields = entry && !event ? { value: copyBareValue(entry) } : {};
      return {
        write: { value, flags, expiresAtMs: expiresAt(expiry, currentExpiresAtMs, stampMs) },
        replyFields,
      };
    }
    case UpdateType.expire:
      return expire(entry, expiresAt(update.expiry, currentExpiresAtMs, stampMs), update.only);
  }
}

/**
 * Increments an integer value. A missing entry counts as 0, and is created with the expiry time `newExpiresAtMs`. An
 * existing entry keeps its expiry time.
 */
function add(entry: Entry | undefined, amount: bigint, newExpiresAtMs: number): Outcome {
  const value = entry ? parseInteger(bareValue(entry)) : 0n;
  if (value === undefined) return notInteger;
  const sum = value + amount;
  if (!isInteger64(sum)) return overflow;
  const text = utf8(String(sum));
  return { write: withNewValue(entry, text, newExpiresAtMs), replyFields: { value: text } };
}

/** Writes bytes at `offset` for APPEND and SETRANGE. A large value is patched instead of copied where possible. */
function writeAt(
  entry: Entry | undefined,
  { type, bytes, maxBytes }: Extract<Update, { readonly bytes: Uint8Array }>,
  offset: number,
  newExpiresAtMs: number,
): Outcome {
  const oldLength = bareLength(entry);
  // An empty write changes nothing, except that an append creates a missing entry.
  if (bytes.length === 0 && (entry || type === UpdateType.setRange))
    return { refusal: { type: ReplyType.ok, revision: entry?.revision ?? 0, count: oldLength } };
  const length = Math.max(oldLength, offset + bytes.length);
  if (length > maxBytes) return tooLarge;
  if (entry && oldLength > maxEagerBytes && !hasTypePrefix(entry.flags)) {
    const { flags, expiresAtMs } = entry;
    return {
      write: withLarge(new PatchedValue(entry, offset, bytes), { flags, expiresAtMs }),
      replyFields: { count: length },
    };
  }
  const value = new Uint8Array(length);
  value.set(bareValue(entry));
  value.set(bytes, offset);
  return { write: withNewValue(entry, value, newExpiresAtMs), replyFields: { count: length } };
}

/** Changes an entry's expiry time if the condition `only` allows it. Otherwise, the reply's `count` is 0. */
function expire(entry: Entry | undefined, expiresAtMs: number, only: ExpireOnly): Outcome {
  const unchanged: Outcome = { refusal: { type: ReplyType.ok, revision: entry?.revision ?? 0, count: 0 } };
  if (!entry) return { refusal: { type: ReplyType.notFound, revision: 0, count: 0 } };
  return mayExpire(only, entry.expiresAtMs, expiresAtMs) ? { expiresAtMs } : unchanged;
}

/** Whether the condition `only` allows changing an expiry time from `oldAtMs` to `newAtMs`. A time of 0 means never. */
export function mayExpire(only: ExpireOnly, oldAtMs: number, newAtMs: number): boolean {
  const current = oldAtMs === 0 ? Number.POSITIVE_INFINITY : oldAtMs;
  const proposed = newAtMs === 0 ? Number.POSITIVE_INFINITY : newAtMs;
  return (
    only === ExpireOnly.always ||
    (only === ExpireOnly.ifNone && oldAtMs === 0) ||
    (only === ExpireOnly.ifSome && oldAtMs !== 0) ||
    (only === ExpireOnly.ifLater && proposed > current) ||
    (only === ExpireOnly.ifEarlier && proposed < current)
  );
}

/** Builds an entry with a new value, keeping its expiry and media type. A new entry expires at `newExpiresAtMs`. */
function withNewValue(entry: Entry | undefined, value: Uint8Array, newExpiresAtMs: number): EntryContent {
  if (!entry) return { value, flags: 0, expiresAtMs: newExpiresAtMs };
  const { flags, expiresAtMs } = entry;
  if (!hasTypePrefix(flags)) return { value, flags, expiresAtMs };
  const prefix = entry.value.subarray(0, entry.value.length - bareValue(entry).length);
  return { value: concatBytes([prefix, value]), flags, expiresAtMs };
}

function bareLength(entry: Entry | undefined): number {
  return entry && hasTypePrefix(entry.flags) ? bareValue(entry).length : valueLength(entry);
}

/** The value without the media type that may precede it. */
function bareValue(entry: Entry | undefined): Uint8Array {
  if (!entry) return new Uint8Array();
  return hasTypePrefix(entry.flags) ? splitTyped(entry.value).value : entry.value;
}

/** Like `bareValue`, but the result stays valid after the store changes. Reading a large value already copies it. */
function copyBareValue(entry: Entry): Uint8Array {
  return entry.large ? bareValue(entry) : new Uint8Array(bareValue(entry));
}

/** Resolves an expiry to an absolute log time, or 0 for never. `currentExpiresAtMs` is the result for `keep`. */
export function expiresAt({ type, ms }: Expiry, currentExpiresAtMs: number, stampMs: number): number {
  switch (type) {
    case ExpiryType.keep:
      return currentExpiresAtMs;
    case ExpiryType.never:
      return 0;
    case ExpiryType.after:
      return expiresAfter(stampMs, ms);
    case ExpiryType.at:
      // 0 would mean that it never expires.
      return Math.max(1, ms);
  }
}
