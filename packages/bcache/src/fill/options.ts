import { ArgumentError, type Known, show } from '@dcache/base';
import { checkKnown, checkWellFormed } from '../arguments/argument.js';
import { type Duration, type OnSeconds, toSpanMs, toTimerMs, toTtlMs } from '../arguments/duration.js';
import { ownText } from '../value/own-text.js';

/** Options for storing a value. */
export interface SetOptions {
  /**
   * Time for which the value is fresh. 0 or less deletes the key. Default: the `ttl` of the cache, which is unlimited
   * by default.
   */
  readonly ttl?: Duration | undefined;
  /** Time after its expiry for which the value can still be returned while a filler runs, or if it fails. Default 0. */
  readonly grace?: Duration | undefined;
  /** `invalidateTags` removes all values with a tag. */
  readonly tags?: readonly string[] | undefined;
}

export interface FillOptions extends SetOptions {
  /**
   * The ttl is shortened by a random time up to this one, so that values that were stored together do not expire
   * together.
   */
  readonly jitter?: Duration | undefined;
  /** If the filler takes longer than this, an expired value within its grace is returned. Default 0: immediately. */
  readonly timeout?: Duration | undefined;
  /**
   * After this time, the caller gets the error `fill-timeout`. The filler is aborted when no callers are left. 1 ms to
   * 24 days, or Infinity for no limit. Default 30 s.
   */
  readonly hardTimeout?: Duration | undefined;
  /**
   * Refreshes popular values before they expire. This is more likely shortly before the expiry and with a slow filler
   * (XFetch). `true` means 1, and larger numbers refresh earlier. Default: off.
   */
  readonly refreshAhead?: boolean | number | undefined;
  /**
   * Time for which a missing value (`null` or `undefined`) is remembered. Default: `null` is stored like any value, and
   * `undefined` is not stored.
   */
  readonly negativeTtl?: Duration | undefined;
  /** Ends the wait of this caller. */
  readonly signal?: AbortSignal | undefined;
}

/** The second argument of a filler. */
export interface FillContext<V> {
  /** Aborts when the last caller has left, after the hard timeout, and when the cache closes. */
  readonly signal: AbortSignal;
  /** The expired value, if it is within its grace. */
  readonly stale: V | undefined;
  /** `return skip()` stores nothing. */
  skip(): undefined;
  setTtl(ttl: Duration): void;
  setTags(tags: readonly string[]): void;
}

export type Filler<V> = (key: string, context: FillContext<V>) => V | undefined | Promise<V | undefined>;

/** A filler that always returns a value. */
export type SureFiller<V> = (key: string, context: FillContext<V>) => V | Promise<V>;

export interface FillDefaults {
  readonly onSeconds: OnSeconds;
  readonly ttlMs: number;
  readonly graceMs: number;
  readonly jitterMs: number;
  readonly timeoutMs: number;
  readonly hardTimeoutMs: number;
  /** 0 if it is off. */
  readonly refreshAhead: number;
  /** If it is undefined, `null` is stored like any value, and `undefined` is not stored. */
  readonly negativeTtlMs: number | undefined;
  readonly tags: readonly string[];
}

export const noDefaults: Omit<FillDefaults, 'onSeconds'> = {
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

export const setNames: Known<SetOptions> = { ttl: true, grace: true, tags: true };
/** The options that can have a default in a cache or namespace. */
export const defaultNames: Known<Omit<FillOptions, 'signal' | 'tags'>> = {
  ttl: true,
  grace: true,
  jitter: true,
  timeout: true,
  hardTimeout: true,
  refreshAhead: true,
  negativeTtl: true,
};
export const fillNames: Known<FillOptions> = { ...defaultNames, tags: true, signal: true };

/** Resolves the options of a call or a namespace. `known` are the allowed ones. Throws an `ArgumentError`. */
export function resolveFill(
  options: FillOptions | undefined,
  defaults: FillDefaults,
  known: Readonly<Record<string, true>>,
  of: string,
): FillDefaults {
  if (options === undefined) return defaults;
  checkKnown(options, known, of);
  const { ttl, grace, jitter, timeout, hardTimeout, negativeTtl, refreshAhead, tags, signal } = options;
  if (signal !== undefined) checkSignal(signal);
  const { onSeconds } = defaults;
  return {
    onSeconds,
    ttlMs: ttl === undefined ? defaults.ttlMs : toTtlMs(ttl, 'ttl', onSeconds),
    graceMs: grace === undefined ? defaults.graceMs : toSpanMs(grace, 'grace'),
    jitterMs: jitter === undefined ? defaults.jitterMs : toSpanMs(jitter, 'jitter'),
    timeoutMs: timeout === undefined ? defaults.timeoutMs : toTimerMs(timeout, 'timeout', 0, true),
    hardTimeoutMs: hardTimeout === undefined ? defaults.hardTimeoutMs : toTimerMs(hardTimeout, 'hardTimeout', 1, true),
    negativeTtlMs: negativeTtl === undefined ? defaults.negativeTtlMs : toTtlMs(negativeTtl, 'negativeTtl', onSeconds),
    refreshAhead: refreshAhead === undefined ? defaults.refreshAhead : factorOf(refreshAhead),
    tags: tags === undefined ? defaults.tags : checkTags(tags),
  };
}

/**
 * Resolves the defaults of a cache or namespace. Refuses a ttl of 0 or less, because each `set` would delete its key.
 */
export function resolveDefaults(
  options: FillOptions,
  defaults: FillDefaults,
  known: Readonly<Record<string, true>>,
  of: string,
): FillDefaults {
  const resolved = resolveFill(options, defaults, known, of);
  if (resolved.ttlMs <= 0) throw new ArgumentError(`${of} takes a ttl above 0, got ${show(options.ttl)}`);
  return resolved;
}

/** Returns a checked copy. */
export function checkTags(tags: readonly string[]): readonly string[] {
  if (!Array.isArray(tags) || tags.length > maxTags)
    throw new ArgumentError(`tags takes an array of at most ${maxTags} strings, got ${show(tags)}`);
  for (const tag of tags) {
    if (typeof tag !== 'string' || tag.length > maxTagLength)
      throw new ArgumentError(`tags takes strings of at most ${maxTagLength} characters, got ${show(tag)}`);
    // Such a tag stands for a deleted prefix.
    if (tag.startsWith('\0'))
      throw new ArgumentError(`tags takes strings that do not begin with \\0, got ${show(tag)}`);
    checkWellFormed('tags', tag);
  }
  return tags.map(ownText);
}

function factorOf(refreshAhead: unknown): number {
  if (typeof refreshAhead === 'boolean') return Number(refreshAhead);
  if (typeof refreshAhead !== 'number' || !(refreshAhead >= 0 && refreshAhead < Number.POSITIVE_INFINITY))
    throw new ArgumentError(`refreshAhead takes true, false or a number of 0 or more, got ${show(refreshAhead)}`);
  return refreshAhead;
}

export function checkSignal(signal: unknown): void {
  if (!(signal instanceof AbortSignal)) throw new ArgumentError(`signal takes an AbortSignal, got ${show(signal)}`);
}
