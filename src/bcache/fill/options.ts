import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import { checkWellFormed } from '../arguments/argument.ts';
import { type Duration, type OnSeconds, toSpanMs, toTimerMs, toTtlMs } from '../arguments/duration.ts';
import type { FillOutcome } from '../locks/flight.ts';
import type { Mark } from '../replica/mark.ts';
import { detachedCopy } from '../value/own-text.ts';

/** Options for storing a value. */
export interface ValueOptions {
  /**
   * How long the value stays fresh. 0 or less deletes the key. Defaults to the cache's `ttl`, or no expiry if that is
   * not set.
   */
  readonly ttl?: Duration | undefined;
  /**
   * How long after expiry the stale value may still be returned while a filler runs (stale-while-revalidate) or if it
   * fails (stale-if-error). Default 0.
   */
  readonly grace?: Duration | undefined;
  /** Tags for group invalidation. `invalidateTags` deletes all values that have a given tag. */
  readonly tags?: readonly string[] | undefined;
}

export interface SetOptions extends ValueOptions {
  /**
   * A result of `mark()` from before the value was read from its source. The value is dropped if its key was written or
   * deleted since then, or if the mark is older than `deletionDelay`.
   */
  readonly since?: Mark | undefined;
}

export interface FillOptions extends ValueOptions {
  /** Shortens the TTL by a random amount up to this duration, so that values stored together do not expire together. */
  readonly jitter?: Duration | undefined;
  /**
   * How long to wait for the filler before returning a stale value that is within its grace period. Default 0: return
   * the stale value immediately.
   */
  readonly timeout?: Duration | undefined;
  /**
   * How long to wait before rejecting with `fill-timeout`. The filler is aborted once no callers are waiting. Accepts
   * 1 ms to 24 days, or Infinity for no limit. Default 30 s.
   */
  readonly hardTimeout?: Duration | undefined;
  /**
   * Refreshes popular values before they expire (XFetch). A refresh becomes more likely as expiry approaches, and with
   * slower fillers. `true` means 1; larger numbers refresh earlier. Disabled by default.
   */
  readonly refreshAhead?: boolean | number | undefined;
  /**
   * Negative caching: how long to cache a `null` or `undefined` result. By default, `null` is cached like any other
   * value and `undefined` is not cached.
   */
  readonly negativeTtl?: Duration | undefined;
  /** Cancels the wait for this caller only. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Runs the filler even if the value is fresh, and waits for the new value. Other callers get the old value until then.
   * If the filler fails, the call rejects and the old value stays. Default false.
   */
  readonly forceRefresh?: boolean | undefined;
  /** Called once for each key before the call resolves, with the way in which its value was obtained. */
  readonly onOutcome?: ((outcome: FillOutcome, key: string) => void) | undefined;
}

/** The options that concern one call, and do not describe its value. */
export type CallOptions = Pick<FillOptions, 'signal' | 'forceRefresh' | 'onOutcome'>;
/** The options that can have a default in a cache or namespace. */
export type DefaultOptions = Omit<FillOptions, keyof CallOptions | 'tags'>;

/** The second argument passed to a filler. */
export interface FillContext<V> {
  /** Aborted when no callers are waiting, after the hard timeout, or when the cache closes. */
  readonly signal: AbortSignal;
  /** The expired value, if it is still within its grace period. */
  readonly stale: V | undefined;
  /** Use `return skip()` to finish without caching anything. */
  skip(): undefined;
  /** Sets the TTL of the value that this filler returns. */
  setTtl(ttl: Duration): void;
  /** Sets the tags of the value that this filler returns. */
  setTags(tags: readonly string[]): void;
}

/** Loads the value of a missing key for `getOrSet`. Returns undefined if there is none. */
export type Filler<V> = (key: string, context: FillContext<V>) => V | undefined | Promise<V | undefined>;

/** A filler that always returns a value. */
export type SureFiller<V> = (key: string, context: FillContext<V>) => V | Promise<V>;

/** Validated fill options, with defaults applied and durations in milliseconds. */
export interface FillDefaults {
  /** Warns about a duration that was probably meant in seconds. */
  readonly onSeconds: OnSeconds;
  readonly ttlMs: number;
  readonly graceMs: number;
  readonly jitterMs: number;
  readonly timeoutMs: number;
  readonly hardTimeoutMs: number;
  /** The XFetch factor, or 0 if early refreshes are disabled. */
  readonly refreshAhead: number;
  /** The TTL for empty results. If unset, `null` is stored like any other value and `undefined` is not stored. */
  readonly negativeTtlMs: number | undefined;
  readonly tags: readonly string[];
}

export const builtInDefaults: Omit<FillDefaults, 'onSeconds'> = {
  ttlMs: Number.POSITIVE_INFINITY,
  graceMs: 0,
  jitterMs: 0,
  timeoutMs: 0,
  hardTimeoutMs: 30_000,
  refreshAhead: 0,
  negativeTtlMs: undefined,
  tags: [],
};

const maxTags = 1024;
const maxTagLength = 1024;
const timeoutRange = { minMs: 0, mayBeInfinite: true };
const hardTimeoutRange = { minMs: 1, mayBeInfinite: true };

export const setOptionNames: Known<SetOptions> = { ttl: true, grace: true, tags: true, since: true };
export const defaultOptionNames: Known<DefaultOptions> = {
  ttl: true,
  grace: true,
  jitter: true,
  timeout: true,
  hardTimeout: true,
  refreshAhead: true,
  negativeTtl: true,
};
export const callOptionNames: Known<CallOptions> = { signal: true, forceRefresh: true, onOutcome: true };
export const fillOptionNames: Known<FillOptions> = { ...defaultOptionNames, tags: true, ...callOptionNames };

/**
 * Resolves the options of a call or a namespace. Throws an `ArgumentError` if an option is invalid or not in
 * `allowedOptions`.
 */
export function resolveFill(
  options: FillOptions | undefined,
  defaults: FillDefaults,
  allowedOptions: Readonly<Record<string, true>>,
  subject: string,
): FillDefaults {
  if (options === undefined) return defaults;
  checkKnownOptions(options, allowedOptions, subject);
  const { ttl, grace, jitter, timeout, hardTimeout, negativeTtl, refreshAhead, tags } = options;
  const { signal, forceRefresh, onOutcome } = options;
  if (signal !== undefined) checkSignal(signal);
  if (forceRefresh !== undefined && typeof forceRefresh !== 'boolean')
    throw new ArgumentError(`forceRefresh must be a boolean, got ${show(forceRefresh)}`);
  if (onOutcome !== undefined && typeof onOutcome !== 'function')
    throw new ArgumentError(`onOutcome must be a function, got ${show(onOutcome)}`);
  const { onSeconds } = defaults;
  return {
    onSeconds,
    ttlMs: ttl === undefined ? defaults.ttlMs : toTtlMs(ttl, 'ttl', onSeconds),
    graceMs: grace === undefined ? defaults.graceMs : toSpanMs(grace, 'grace'),
    jitterMs: jitter === undefined ? defaults.jitterMs : toSpanMs(jitter, 'jitter'),
    timeoutMs: timeout === undefined ? defaults.timeoutMs : toTimerMs(timeout, 'timeout', timeoutRange),
    hardTimeoutMs:
      hardTimeout === undefined ? defaults.hardTimeoutMs : toTimerMs(hardTimeout, 'hardTimeout', hardTimeoutRange),
    negativeTtlMs: negativeTtl === undefined ? defaults.negativeTtlMs : toTtlMs(negativeTtl, 'negativeTtl', onSeconds),
    refreshAhead: refreshAhead === undefined ? defaults.refreshAhead : factorOf(refreshAhead),
    tags: tags === undefined ? defaults.tags : checkTags(tags),
  };
}

/**
 * Resolves the defaults of a cache or namespace. Rejects a ttl of 0 or less, because each `set` would delete its key.
 */
export function resolveDefaults(
  options: FillOptions,
  defaults: FillDefaults,
  allowedOptions: Readonly<Record<string, true>>,
  subject: string,
): FillDefaults {
  const resolved = resolveFill(options, defaults, allowedOptions, subject);
  if (resolved.ttlMs <= 0)
    throw new ArgumentError(`${subject} requires a ttl greater than 0, got ${show(options.ttl)}`);
  return resolved;
}

/** Validates the tags, and returns a copy. */
export function checkTags(tags: readonly string[]): readonly string[] {
  if (!Array.isArray(tags) || tags.length > maxTags)
    throw new ArgumentError(`tags must be an array of at most ${maxTags} strings, got ${show(tags)}`);
  for (const tag of tags) {
    if (typeof tag !== 'string' || tag.length > maxTagLength)
      throw new ArgumentError(`tags must be strings of at most ${maxTagLength} characters, got ${show(tag)}`);
    // Tags that start with NUL are reserved for internal use, such as deleted prefixes.
    if (tag.startsWith('\0')) throw new ArgumentError(`tags must not begin with \\0, got ${show(tag)}`);
    checkWellFormed('tags', tag);
  }
  return tags.map(detachedCopy);
}

function factorOf(refreshAhead: unknown): number {
  if (typeof refreshAhead === 'boolean') return Number(refreshAhead);
  if (typeof refreshAhead !== 'number' || !(refreshAhead >= 0 && refreshAhead < Number.POSITIVE_INFINITY))
    throw new ArgumentError(`refreshAhead must be a boolean or a non-negative number, got ${show(refreshAhead)}`);
  return refreshAhead;
}

export function checkSignal(signal: unknown): void {
  if (!(signal instanceof AbortSignal)) throw new ArgumentError(`signal must be an AbortSignal, got ${show(signal)}`);
}
