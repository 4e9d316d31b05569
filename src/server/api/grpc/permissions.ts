import { adminService, cacheService, cacheServiceV1, type GrpcMethod } from '#protocol';
import { DcacheError, type Grant, type Permission } from '#protocol/commands';
import { checkKeys, narrowPrefix } from '../key-scope.ts';

/** The permission that a method requires. */
export interface Rule<Request = never> {
  /** `none` needs no token. */
  readonly permission: Permission | 'none';
  /**
   * Limits a request to the prefix of its token, by changing it or by throwing a `DcacheError`. A token with a prefix
   * cannot call a method that has no such function.
   */
  readonly confine?: (request: Request, grant: Grant) => void;
}

type Rules<Methods> = {
  readonly [Name in keyof Methods]: Methods[Name] extends GrpcMethod<infer Request, infer _> ? Rule<Request> : never;
};

interface Stamped {
  readonly session?: { session: bigint } | undefined;
}

/** For a request without keys, whose response says nothing about them. */
const hasNoKeys = (): void => {};

function sessionIdOf(handle: bigint, { scope }: Grant): bigint {
  if (handle > BigInt(Number.MAX_SAFE_INTEGER))
    throw new DcacheError('bad-argument', 'session is not from OpenSession');
  return BigInt(scope!.sessions.idOf(Number(handle)));
}

function confineSession({ session: stamp }: Stamped, grant: Grant): void {
  if (stamp) stamp.session = sessionIdOf(stamp.session, grant);
}

function confineKey(request: Stamped & { readonly key: Uint8Array | string }, grant: Grant): void {
  checkKeys(grant, [request.key]);
  confineSession(request, grant);
}

function confineKeys(request: Stamped & { readonly keys: readonly Uint8Array[] }, grant: Grant): void {
  checkKeys(grant, request.keys);
  confineSession(request, grant);
}

function confinePrefix(request: { prefix: Uint8Array }, grant: Grant): void {
  request.prefix = narrowPrefix(grant, request.prefix);
}

const originalRules: Rules<typeof cacheService> = {
  get: { permission: 'read', confine: confineKey },
  set: { permission: 'write', confine: confineKey },
  delete: { permission: 'write', confine: confineKey },
  getServers: { permission: 'read', confine: hasNoKeys },
};

export const cacheRules: Rules<typeof cacheServiceV1> = {
  get: { permission: 'read', confine: confineKey },
  getMany: { permission: 'read', confine: confineKeys },
  getNear: { permission: 'read', confine: confineKey },
  // The stream names only the keys that `GetNear` has read for it.
  near: { permission: 'read', confine: hasNoKeys },
  scan: { permission: 'read', confine: confinePrefix },
  watch: {
    permission: 'read',
    confine: (request, grant) => (request.keys.length > 0 ? confineKeys : confinePrefix)(request, grant),
  },
  set: { permission: 'write', confine: confineKey },
  setMany: {
    permission: 'write',
    confine: (request, grant) => {
      for (const set of request.sets) confineKey(set, grant);
      confineSession(request, grant);
    },
  },
  delete: { permission: 'write', confine: confineKey },
  deleteMany: { permission: 'write', confine: confineKeys },
  increment: { permission: 'write', confine: confineKey },
  touch: { permission: 'write', confine: confineKey },
  // The handler returns a handle instead of the ID.
  openSession: { permission: 'write', confine: hasNoKeys },
  closeSession: {
    permission: 'write',
    confine: (request, grant) => {
      request.session = sessionIdOf(request.session, grant);
    },
  },
  // Each call in the batch passes through the rule of its own method.
  batch: { permission: 'write', confine: confineSession },
};

const adminRules: Rules<typeof adminService> = {
  // With this call, a client decides whether to send its token.
  identify: { permission: 'none' },
  status: { permission: 'read' },
  snapshotSave: { permission: 'read' },
  activity: { permission: 'inspect' },
  transferLeadership: { permission: 'admin' },
  leave: { permission: 'admin' },
  snapshotRestore: { permission: 'admin' },
  setMaxBytes: { permission: 'admin' },
};

function byPath<Methods>(service: Methods, rules: Rules<Methods>): (readonly [string, Rule])[] {
  return Object.entries(service as Record<string, { readonly path: string }>).map(([name, { path }]) => [
    path,
    rules[name as keyof Methods] as Rule,
  ]);
}

const rulesByPath = new Map([
  ...byPath(cacheService, originalRules),
  ...byPath(cacheServiceV1, cacheRules),
  ...byPath(adminService, adminRules),
]);

/** Returns the rule for a method, or undefined if it has none. Such a method cannot be served. */
export function ruleOf(path: string): Rule | undefined {
  if (path.startsWith('/grpc.health.')) return { permission: 'none' };
  if (path.startsWith('/grpc.reflection.')) return { permission: 'read', confine: hasNoKeys };
  return rulesByPath.get(path);
}

/** Whether a gRPC call changes nothing. */
export function isReadOnlyCall(path: string): boolean {
  const permission = ruleOf(path)?.permission;
  return permission === 'none' || permission === 'read' || permission === 'inspect';
}
