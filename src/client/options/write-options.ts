import { ArgumentError, type Duration, type Known, looksLikeSeconds, show, toDurationMs, unitWarning } from '#base';
import { type Condition, ConditionType, maxDurationMs, noTtl, type WriteInit } from '#protocol';
import { type Bytes, checkBoolean, checkInteger, toBytes } from './argument.ts';

interface IfAbsent {
  /** Write only if the key does not exist. */
  readonly ifAbsent?: boolean | undefined;
  readonly ifPresent?: false | undefined;
  readonly ifRevision?: undefined;
}

interface IfPresent {
  readonly ifAbsent?: false | undefined;
  /** Write only if the key exists. */
  readonly ifPresent?: boolean | undefined;
  readonly ifRevision?: undefined;
}

interface IfRevision {
  readonly ifAbsent?: false | undefined;
  readonly ifPresent?: false | undefined;
  /** Write only if the key has this revision (compare-and-swap). */
  readonly ifRevision?: number | undefined;
}

/** A write condition. You can set at most one. If it is not met, the call rejects with `precondition-failed`. */
export type ConditionOptions = IfAbsent | IfPresent | IfRevision;

/** A delete condition. You can set at most one. */
export type DeleteCondition = Omit<IfPresent, 'ifAbsent'> | Omit<IfRevision, 'ifAbsent'>;

/**
 * An entry's TTL. Set either `ttl` or `ttlMs`. Defaults to the server's `--default-ttl`, which is no expiry unless you
 * change it.
 */
export interface TtlOptions {
  /** TTL in milliseconds or as a string such as `'30s'` or `'1h'`, as in bcache. `Infinity` means no expiry. */
  readonly ttl?: Duration | undefined;
  /** TTL in milliseconds. `Infinity` means no expiry. */
  readonly ttlMs?: number | undefined;
}

export type EntryOptions = ConditionOptions & TtlOptions;

/** An entry to write with `setMany`. */
export type SetManyEntry = EntryOptions & {
  readonly key: Bytes;
  readonly value: Bytes;
};

/** The condition options that writes and deletes have in common. */
export const conditionOptions = { ifPresent: true, ifRevision: true } as const;
export const ttlOptions = { ttl: true, ttlMs: true } as const;
export const entryOptionNames: Known<SetManyEntry> = {
  key: true,
  value: true,
  ...ttlOptions,
  ifAbsent: true,
  ...conditionOptions,
};

/** Validates and encodes the arguments of a write. `prefix` precedes option names in error messages. */
export function toInit(key: Bytes, value: Bytes, options: EntryOptions, prefix = ''): WriteInit {
  return {
    key: toBytes(`${prefix}key`, key),
    value: toBytes(`${prefix}value`, value),
    ttlMs: toTtl(options, prefix),
    condition: toCondition(options, prefix),
  };
}

export function toCondition({ ifAbsent, ifPresent, ifRevision }: ConditionOptions, prefix = ''): Condition | undefined {
  checkBoolean(`${prefix}ifAbsent`, ifAbsent);
  checkBoolean(`${prefix}ifPresent`, ifPresent);
  checkInteger(`${prefix}ifRevision`, ifRevision, 0, Number.MAX_SAFE_INTEGER);
  const conditionCount = Number(ifAbsent ?? false) + Number(ifPresent ?? false) + Number(ifRevision !== undefined);
  if (conditionCount > 1)
    throw new ArgumentError(
      'a write cannot have several conditions; use only one of ifAbsent, ifPresent and ifRevision',
    );
  if (ifAbsent) return { type: ConditionType.absent, revision: 0 };
  if (ifPresent) return { type: ConditionType.present, revision: 0 };
  if (ifRevision === undefined) return undefined;
  return { type: ConditionType.revision, revision: ifRevision };
}

/** Converts TTL options to the wire value: milliseconds, 0 for the server's default, or `noTtl` for no expiry. */
export function toTtl({ ttl, ttlMs }: TtlOptions, prefix = ''): number {
  if (ttl !== undefined && ttlMs !== undefined)
    throw new ArgumentError(`${prefix}ttl and ${prefix}ttlMs cannot be used together`);
  if (ttl === Number.POSITIVE_INFINITY || ttlMs === Number.POSITIVE_INFINITY) return noTtl;
  if (ttl === undefined) {
    checkInteger(`${prefix}ttlMs`, ttlMs, 1, maxDurationMs);
    return ttlMs ?? 0;
  }
  const ms = toDurationMs(ttl, `${prefix}ttl`);
  if (!(ms > 0 && ms <= maxDurationMs))
    throw new ArgumentError(
      `${prefix}ttl is ${show(ttl)}; it must be a duration above 0 and up to ${maxDurationMs / 86_400_000}d, or Infinity`,
    );
  if (looksLikeSeconds(ttl)) warnAboutTtlUnit(ttl);
  // Rounding down could give 0, which means the server's default.
  return Math.max(1, Math.round(ms));
}

let hasWarnedAboutTtlUnit = false;

/** Warns once about a TTL that was probably meant in seconds, the unit that Redis clients use. */
function warnAboutTtlUnit(ttl: number): void {
  if (hasWarnedAboutTtlUnit) return;
  hasWarnedAboutTtlUnit = true;
  process.emitWarning(unitWarning('ttl', ttl, "'"));
}
