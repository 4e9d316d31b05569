import { type Activity, allows, type Grant, type ServerInfo } from '#protocol/commands';
import type { KeyGroups } from '../../observe/key-groups.ts';
import type { Overview } from '../../observe/overview.ts';
import { pagePaths, readPageFile } from '../../observe/page/files.ts';
import type { RequestHistory } from '../../observe/request-history.ts';
import type { ServerStatus } from '../../observe/status.ts';
import type { ResponseBody } from './exchange.ts';

/** A response from one of the internal endpoints under `/-/`. */
export interface InternalResponse {
  readonly status: number;
  /** Sent as JSON, if there is no `content`. */
  readonly body?: unknown;
  readonly content?: ResponseBody;
  /** Additional headers. They override the defaults, which declare the body as JSON and forbid caching. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** Supplies the data for the internal endpoints. */
export interface Diagnostics {
  /** Must be cheap, because probes read it often. */
  readonly isReady: boolean;
  status(): ServerStatus;
  /** Must be cheap, because clients can request it without a token. */
  identity(): Pick<ServerStatus, 'id' | 'cluster'>;
  servers(): readonly ServerInfo[];
  overview(): Overview;
  activity(): Promise<Activity>;
  /** Returns the backup's state. On a follower, this reads the object store. */
  backupState?(): Promise<ServerStatus['backup']>;
  /** Returns the memory usage by key group, for `/-/memory`. Undefined if the node does not hold the data itself. */
  keyGroups?(): Promise<KeyGroups | undefined>;
  /** Returns the metrics in the Prometheus text format, along with the media type. */
  metrics(): Promise<{ readonly text: string; readonly type: string }>;
}

/** Whether a path can be read without a token. */
export function isPublicPath(path: string): boolean {
  return probePaths.has(path) || pagePaths.has(path);
}

/** The paths that load balancers probe, using GET, HEAD or OPTIONS. */
const probePaths: ReadonlySet<string> = new Set(['/-/live', '/-/ready']);

/** The path prefix and the allowed methods for Redis commands over HTTP. */
export const restPath = '/-/redis';
export const restMethods = 'GET, POST, PUT';

/** Whether a request target is `restPath`, optionally followed by a subpath or a query string. */
export function isRestTarget(target: string): boolean {
  if (!target.startsWith(restPath)) return false;
  const nextCharacter = target[restPath.length];
  return nextCharacter === undefined || nextCharacter === '/' || nextCharacter === '?';
}

/** The `Allow` header for one of the server's own paths. */
export function allowedInternalMethods(path: string): string {
  if (path === '/-/keys') return 'GET, HEAD, DELETE';
  if (isRestTarget(path)) return restMethods;
  if (path === '/-/watch') return 'GET';
  return probePaths.has(path) ? 'GET, HEAD, OPTIONS' : 'GET, HEAD';
}

/** Serves the internal paths under `/-/`. Returns undefined if there is no such page. */
export async function serveInternal(
  path: string,
  { name, role }: Grant,
  diagnostics: Diagnostics,
  history: RequestHistory,
  servesRedis = false,
): Promise<InternalResponse | undefined> {
  switch (path) {
    case '/-/live':
      return { status: 200, body: { live: true } };
    case '/-/ready': {
      const { isReady } = diagnostics;
      if (isReady) return { status: 200, body: { ready: true } };
      // Unlike errors, this is JSON, so that the body has the same form in both cases.
      return { status: 503, body: { ready: false }, headers: { 'dcache-error': 'not-ready', 'retry-after': '1' } };
    }
    case '/-/servers':
      return { status: 200, body: diagnostics.servers() };
    case '/-/status':
      return { status: 200, body: diagnostics.status() };
    case '/-/overview': {
      const hidden = allows(role, 'inspect') ? {} : { slowest: [], tokens: [], callers: [] };
      return { status: 200, body: { ...diagnostics.overview(), ...hidden, servesRedis, token: { name, role } } };
    }
    case '/-/memory':
      return { status: 200, body: (await diagnostics.keyGroups?.()) ?? null };
    case '/-/history':
      return { status: 200, body: { samples: history.samples } };
    case '/-/metrics': {
      const { text, type } = await diagnostics.metrics();
      return { status: 200, content: text, headers: { 'content-type': type } };
    }
    default:
      return readPageFile(path);
  }
}
