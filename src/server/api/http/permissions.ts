import { type Authorize, DcacheError, type Grant, type HttpRequest, type Permission } from '#protocol/commands';
import { checkKeys, narrowPrefix } from '../key-scope.ts';
import { isPublicPath } from './internal.ts';

const permissionsByKind: Readonly<Record<Exclude<HttpRequest['kind'], 'internal'>, Permission>> = {
  read: 'read',
  values: 'read',
  keys: 'read',
  watch: 'read',
  write: 'write',
  update: 'write',
  delete: 'write',
  'delete-keys': 'write',
};

/** A path that is neither listed here nor public is never served. */
export const permissionsByPath: ReadonlyMap<string, Permission> = new Map([
  ['/-/servers', 'read'],
  ['/-/status', 'read'],
  ['/-/overview', 'read'],
  ['/-/memory', 'read'],
  ['/-/history', 'read'],
  ['/-/metrics', 'metrics'],
  // These count as internal paths only with an unsupported method.
  ['/-/values', 'read'],
  ['/-/keys', 'read'],
  ['/-/watch', 'read'],
]);

/** Checks a request's token. Returns undefined for probes and the web UI's files, which contain no data and need none. */
export function authorizeRequest(
  request: HttpRequest,
  authorization: string | undefined,
  authorize: Authorize,
): Grant | undefined {
  if (request.kind !== 'internal')
    return authorize(authorization, permissionsByKind[request.kind], /* checksScope */ true);
  const { path } = request;
  if (isPublicPath(path)) return undefined;
  const permission = permissionsByPath.get(path);
  // Clients need the list of servers for their failover. All other paths reveal something about the other keys.
  const grant = authorize(authorization, permission ?? 'read', /* checksScope */ path === '/-/servers');
  if (permission === undefined) throw new DcacheError('not-found', 'no such page');
  return grant;
}

/** Returns the request as far as the token's prefix allows it. Throws a `DcacheError` for any other key. */
export function confine(request: HttpRequest, grant: Grant): HttpRequest {
  if (!grant.scope) return request;
  switch (request.kind) {
    case 'read':
      checkKeys(grant, [request.key]);
      return request;
    case 'write':
    case 'update':
    case 'delete': {
      checkKeys(grant, [request.key]);
      // No header contains a line feed, so no other prefix and no other client can send this idempotency key.
      const idempotencyKey = request.idempotencyKey && `${grant.scope.prefix}\n${request.idempotencyKey}`;
      return { ...request, idempotencyKey };
    }
    case 'values':
      checkKeys(grant, request.keys);
      return request;
    case 'keys':
    case 'delete-keys':
      return { ...request, prefix: narrowPrefix(grant, request.prefix) };
    case 'watch': {
      const { filter } = request;
      if ('prefix' in filter) return { ...request, filter: { prefix: narrowPrefix(grant, filter.prefix) } };
      checkKeys(grant, filter.keys);
      return request;
    }
    case 'internal':
      return request;
  }
}
