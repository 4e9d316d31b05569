import { ArgumentError, type Known } from '@dcache/base';
import { type Condition, ConditionType, maxDurationMs, noTtl, type WriteInit } from '@dcache/protocol';
import { type Bytes, checkBoolean, checkInteger, toBytes } from './argument.js';

interface IfAbsent {
  /** Write only if the key is missing. */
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
  /** Write only if the key has this revision. */
  readonly ifRevision?: number | undefined;
}

/** The condition of a write, at most one. If it does not hold, the write is refused with `precondition-failed`. */
export type ConditionOptions = IfAbsent | IfPresent | IfRevision;

/** The condition of a deletion, at most one. */
export type DeleteCondition = Omit<IfPresent, 'ifAbsent'> | Omit<IfRevision, 'ifAbsent'>;

export type EntryOptions = ConditionOptions & {
  /**
   * Time to live in milliseconds. `Infinity` means no limit. Default: the server's `--default-ttl`, which is no limit
   * unless it was changed.
   */
  readonly ttlMs?: number | undefined;
};

/** A write of `setMany`. */
export type SetManyEntry = EntryOptions & {
  readonly key: Bytes;
  readonly value: Bytes;
};

export const conditionOptions = { ifPresent: true, ifRevision: true } as const;
export const knownOfEntry: Known<SetManyEntry> = {
  key: true,
  value: true,
  ttlMs: true,
  ifAbsent: true,
  ...conditionOptions,
};

/** `of` is a prefix for the option names in error messages. */
export function toInit(entry: SetManyEntry, of = ''): WriteInit {
  return {
    key: toBytes(`${of}key`, entry.key),
    value: toBytes(`${of}value`, entry.value),
    ttlMs: toTtl(entry.ttlMs, of),
    condition: toCondition(entry, of),
  };
}

export function toCondition({ ifAbsent, ifPresent, ifRevision }: ConditionOptions, of = ''): Condition | undefined {
  checkBoolean(`${of}ifAbsent`, ifAbsent);
  checkBoolean(`${of}ifPresent`, ifPresent);
  checkInteger(`${of}ifRevision`, ifRevision, 0, Number.MAX_SAFE_INTEGER);
  if (Number(ifAbsent ?? false) + Number(ifPresent ?? false) + Number(ifRevision !== undefined) > 1)
    throw new ArgumentError('a write has several conditions; it takes one of ifAbsent, ifPresent and ifRevision');
  if (ifAbsent) return { type: ConditionType.absent, revision: 0 };
  if (ifPresent) return { type: ConditionType.present, revision: 0 };
  if (ifRevision === undefined) return undefined;
  return { type: ConditionType.revision, revision: ifRevision };
}

/** Converts to the value of the protocol: 0 for the default of the server, `noTtl` for no limit. */
export function toTtl(ttlMs: number | undefined, of = ''): number {
  if (ttlMs === Number.POSITIVE_INFINITY) return noTtl;
  checkInteger(`${of}ttlMs`, ttlMs, 1, maxDurationMs);
  return ttlMs ?? 0;
}
