import { type Authorize, anonymousGrant, type Grant, type HttpHeaders } from '#protocol/commands';
import { isInScope } from '../key-scope.ts';
import type { HeaderLines, PlainRequest } from './plain-request.ts';

/** Matches a key that needs no decoding: visible ASCII characters other than `%` and `?`. */
const plainKey = /^[!-$&->@-~]+$/;

/** The parts of a target that consists of a key and optionally a query. */
export interface PlainTarget {
  /** Length of the key, which begins after the slash. */
  readonly keyBytes: number;
  /** The query with its question mark, or an empty string. */
  readonly query: string;
}

/**
 * Splits a request target into key and query. Returns undefined if the key is empty, too long or escaped, or if it
 * starts with `-`, as the internal paths under `/-/` do.
 */
export function parsePlainTarget(target: string, maxKeyBytes: number): PlainTarget | undefined {
  const queryStart = target.indexOf('?');
  const end = queryStart === -1 ? target.length : queryStart;
  const key = target.slice(1, end);
  if (key.length > maxKeyBytes || !plainKey.test(key) || key[0] === '-') return undefined;
  return { keyBytes: key.length, query: queryStart === -1 ? '' : target.slice(end) };
}

/** Caches, for each `HeaderLines` object, whether a fast path can handle requests with those headers. */
export class HeaderCheckCache {
  readonly #check: (headers: HttpHeaders) => boolean;
  readonly #results = new WeakMap<HeaderLines, boolean>();
  /** The most recent lines that passed the check. */
  #lastEligible: HeaderLines | undefined;

  constructor(check: (headers: HttpHeaders) => boolean) {
    this.#check = check;
  }

  isEligible(lines: HeaderLines): boolean {
    if (lines === this.#lastEligible) return true;
    let isEligible = this.#results.get(lines);
    if (isEligible === undefined) {
      isEligible = this.#check(lines.headers);
      this.#results.set(lines, isEligible);
    }
    if (isEligible) this.#lastEligible = lines;
    return isEligible;
  }
}

/** Returns false if `check` throws. The request then takes the general path, which reports the error. */
export function passes(check: () => void): boolean {
  try {
    check();
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the grant of a token that may access the key in a plain target. Otherwise, returns undefined, and the general
 * path reports the error.
 */
export function plainGrant(
  { target, lines }: PlainRequest,
  { keyBytes }: PlainTarget,
  permission: 'read' | 'write',
  authorize: Authorize | undefined,
): Grant | undefined {
  if (authorize === undefined) return anonymousGrant;
  try {
    const grant = authorize(lines.headers['authorization'] as string | undefined, permission, /* checksScope */ true);
    return !grant.scope || isInScope(grant, target.slice(1, 1 + keyBytes)) ? grant : undefined;
  } catch {
    return undefined;
  }
}
