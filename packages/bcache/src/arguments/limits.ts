import type { Limits } from '../core/memory/budget.js';
import { maxSlots } from '../core/memory/slots.js';
import { checkInteger } from './argument.js';
import { toBytes } from './duration.js';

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
