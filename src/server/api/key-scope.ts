/** Limits a request to the keys of its token. The permission tables of HTTP and gRPC say which fields are keys. */
import { DcacheError, type Grant } from '#protocol/commands';

/** Whether `key` begins with the first `length` characters of `prefix`. */
function sharesStart(key: Uint8Array, prefix: string, length: number): boolean {
  for (let at = 0; at < length; at++) if (key[at] !== prefix.charCodeAt(at)) return false;
  return true;
}

/** Whether the token may access a key. */
export function isInScope({ scope }: Grant, key: Uint8Array | string): boolean {
  if (!scope) return true;
  return typeof key === 'string' ? key.startsWith(scope.prefix) : sharesStart(key, scope.prefix, scope.prefix.length);
}

/** Throws a `DcacheError` unless the token may access all of the keys. */
export function checkKeys(grant: Grant, keys: readonly (Uint8Array | string)[]): void {
  if (!keys.every((key) => isInScope(grant, key))) throw outOfScopeError(grant);
}

/**
 * Returns the part of a prefix that the token may access: the prefix itself, or the token's own if that is longer.
 * Throws a `DcacheError` if they have no keys in common.
 */
export function narrowPrefix(grant: Grant, prefix: Uint8Array): Uint8Array {
  if (isInScope(grant, prefix)) return prefix;
  const own = grant.scope!.prefix;
  if (prefix.length < own.length && sharesStart(prefix, own, prefix.length)) return Buffer.from(own, 'latin1');
  throw outOfScopeError(grant);
}

function outOfScopeError({ name, scope }: Grant): DcacheError {
  return new DcacheError('forbidden', `the token ${name} may only access keys that begin with ${scope!.prefix}`);
}
