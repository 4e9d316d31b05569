import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import { checkWellFormed, showRedacted } from '../arguments/argument.ts';
import type { Duration } from '../arguments/duration.ts';
import { versionSuffix } from '../arguments/version-mark.ts';
import { type Classes, type LoadFunction, registerFunction, serializeArguments } from './identity.ts';
import {
  type CallOptions,
  callOptionNames,
  checkTags,
  type Filler,
  type FillOptions,
  fillOptionNames,
} from './options.ts';

export interface WrapOptions<A extends readonly unknown[], V> extends Omit<FillOptions, 'ttl' | 'tags'> {
  /**
   * How long a result stays fresh. A function receives the result and the arguments, and can return undefined to use
   * the default.
   */
  readonly ttl?: (Duration | ((result: V, ...args: A) => Duration | undefined)) | undefined;
  /** Tags to attach to a result. A function receives the result and the arguments. */
  readonly tags?: (readonly string[] | ((result: V, ...args: A) => readonly string[] | undefined)) | undefined;
  /**
   * Key prefix to use instead of the function's name and source. Set it if your code is minified or if different builds
   * should share results. Functions with the same `name` share their results. Required with `key`, where `''` means no
   * prefix.
   */
  readonly name?: string | undefined;
  /**
   * A version to include in the key. Change it when the shape of the results changes, so that old and new processes do
   * not read each other's results during a deployment. Default none.
   */
  readonly version?: number | string | undefined;
  /** Builds the part of the cache key that follows `name` from the arguments. */
  readonly key?: ((...args: A) => string) | undefined;
}

/** A function whose results are cached. */
export interface Wrapped<A extends readonly unknown[], V> {
  (...args: A): Promise<V>;
  /** Deletes the cached result for these arguments on all nodes. Returns whether this node held a result. */
  delete(...args: A): boolean;
  /** Returns the same function with options for single calls: `user.with({ forceRefresh: true })(7)`. */
  with(options: CallOptions): (...args: A) => Promise<V>;
}

/** The namespace methods that `wrap` uses. */
export interface WrapTarget<V> {
  /** The functions wrapped so far, keyed by name and source hash. */
  readonly wrapped: Map<string, LoadFunction>;
  getOrSet(key: string, filler: Filler<V>, options: FillOptions): Promise<V | undefined>;
  delete(key: string): boolean;
  /** Validates the options, and throws an `ArgumentError` if one is invalid. */
  check(options: FillOptions): void;
}

const wrapOptionNames: Known<WrapOptions<[], unknown>> = { ...fillOptionNames, name: true, version: true, key: true };
const maxNameLength = 1_000;

/** Implements `Namespace.wrap`: returns a version of `load` that caches its results in `target`. */
export function wrapFunction<A extends readonly unknown[], V>(
  target: WrapTarget<V>,
  load: (...args: A) => V | undefined | Promise<V | undefined>,
  options: WrapOptions<A, V | undefined>,
): Wrapped<A, V | undefined> {
  if (typeof load !== 'function')
    throw new ArgumentError(
      `wrap requires a function, got ${showRedacted(load)}; for a single key, use getOrSet(key, function)`,
    );
  checkKnownOptions(options, wrapOptionNames, 'wrap');
  const { name, version, key, ttl, tags, ...others } = options;
  const fillOptions: FillOptions = {
    ...others,
    ...(ttl === undefined || typeof ttl === 'function' ? {} : { ttl }),
    ...(tags === undefined || typeof tags === 'function' ? {} : { tags }),
  };
  target.check(fillOptions);
  const suffix = versionSuffix(version);
  const baseKeyOf = createKeyBuilder(target.wrapped, load, name, key);
  // The version becomes a key prefix, without the suffix's leading `@`.
  const keyOf = suffix === '' ? baseKeyOf : (...args: A) => `${suffix.slice(1)}:${baseKeyOf(...args)}`;
  const hasComputedOptions = typeof ttl === 'function' || typeof tags === 'function';
  const fillerOf = (args: A): Filler<V> => {
    if (!hasComputedOptions) return () => load(...args);
    return async (_key, context) => {
      const result = await load(...args);
      const computedTtl = typeof ttl === 'function' ? ttl(result, ...args) : undefined;
      const computedTags = typeof tags === 'function' ? tags(result, ...args) : undefined;
      if (computedTtl !== undefined) context.setTtl(computedTtl);
      if (computedTags !== undefined) context.setTags(checkTags(computedTags));
      return result;
    };
  };
  const callWith =
    (given: FillOptions) =>
    async (...args: A): Promise<V | undefined> =>
      target.getOrSet(keyOf(...args), fillerOf(args), given);
  return Object.assign(callWith(fillOptions), {
    delete: (...args: A) => target.delete(keyOf(...args)),
    with: (callOptions: CallOptions) => {
      checkKnownOptions(callOptions, callOptionNames, 'with');
      target.check(callOptions);
      return callWith({ ...fillOptions, ...callOptions });
    },
  });
}

/**
 * Validates the `name` and `key` options, and returns the function that maps arguments to a cache key. Without a
 * name, registers `load` in `wrapped` to derive a key prefix from its name and source.
 */
function createKeyBuilder<A extends readonly unknown[]>(
  wrapped: Map<string, LoadFunction>,
  load: (...args: A) => unknown,
  name: string | undefined,
  key: ((...args: A) => string) | undefined,
): (...args: A) => string {
  if (key !== undefined && typeof key !== 'function')
    throw new ArgumentError(`key must be a function that maps the arguments to a key, got ${showRedacted(key)}`);
  if (key !== undefined && name === undefined)
    throw new ArgumentError(
      "wrap requires the name option together with key, because functions with equal keys would share their results. Set name to a prefix for this function, or to '' to keep the keys exactly as key returns them",
    );
  if (key !== undefined && name === '') return key;
  if (name !== undefined) {
    if (typeof name !== 'string' || name === '' || name.length > maxNameLength)
      throw new ArgumentError(`name must be a string of 1 to ${maxNameLength} characters, got ${show(name)}`);
    checkWellFormed('name', name);
  }
  if (key !== undefined) return (...args) => `${name}:${key(...args)}`;
  const identity = name ?? registerFunction(load, wrapped);
  const classes: Classes = new Map();
  return (...args) => `${identity}:${serializeArguments(name ?? load.name, args, classes)}`;
}
