import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import type { Limits } from '../core/memory/budget.ts';
import { maxSlots } from '../core/memory/slots.ts';
import { checkInteger, checkWellFormed } from './argument.ts';
import { toBytes } from './duration.ts';

/** Limits as passed by the application, before validation. */
export interface LimitOptions {
  readonly maxKeys?: number | undefined;
  readonly maxBytes?: number | string | undefined;
}

const maxPossibleKeys = maxSlots - 1;
export const noLimits: Limits = { maxKeys: maxPossibleKeys, maxBytes: Number.POSITIVE_INFINITY };

/** Checks the limits of a cache or namespace. If only `maxBytes` is set, the default key limit does not apply. */
export function resolveLimits({ maxKeys, maxBytes }: LimitOptions, defaults: Limits): Limits {
  const defaultMaxKeys = maxBytes === undefined ? defaults.maxKeys : maxPossibleKeys;
  return {
    maxKeys: maxKeys === undefined ? defaultMaxKeys : checkInteger('maxKeys', maxKeys, 1, maxPossibleKeys),
    maxBytes: maxBytes === undefined ? defaults.maxBytes : toBytes(maxBytes, 'maxBytes'),
  };
}

const limitNames: Known<LimitOptions> = { maxKeys: true, maxBytes: true };

/** Checks the `namespaces` option of `createCache`. */
export function resolveNamespaces(namespaces: Readonly<Record<string, LimitOptions>> = {}): Map<string, Limits> {
  if (Object.prototype.toString.call(namespaces) !== '[object Object]')
    throw new ArgumentError(
      `namespaces must be an object such as { sessions: { maxKeys: 1000 } }, got ${show(namespaces)}`,
    );
  const limitsByName = new Map<string, Limits>();
  for (const [name, limits] of Object.entries(namespaces)) {
    if (name === '') throw new ArgumentError('namespaces must not contain an empty name');
    checkWellFormed('namespace', name);
    checkKnownOptions(limits, limitNames, `namespaces[${show(name)}]`);
    if (limits.maxKeys === undefined && limits.maxBytes === undefined)
      throw new ArgumentError(`namespaces[${show(name)}] must set maxKeys or maxBytes`);
    limitsByName.set(name, resolveLimits(limits, noLimits));
  }
  return limitsByName;
}
