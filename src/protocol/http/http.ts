import { missingUnitWarning, usualTtlMs } from '#base';
import { type Command, CommandType, type Condition, noTtl } from '../command.ts';
import type { Found, ReadLevel } from '../command-handler.ts';
import { contentTypeOf, typedValue } from '../content-type.ts';
import { parseDuration } from '../duration.ts';
import { DcacheError } from '../errors.ts';
import { ExpireOnly, type Expiry, ExpiryType, keepExpiry } from '../expiry.ts';
import { parseIdempotencyKey } from '../idempotency-key.ts';
import { checkKey, type Limits } from '../limits.ts';
import { parseReadLevel } from '../read-level.ts';
import { ttlLeft } from '../ttl.ts';
import { isInteger64, type Update, UpdateType } from '../update.ts';
import { formatEtag, parseReadConditions, parseWriteCondition, type ReadConditions } from './condition.ts';
import { decodeKey } from './key.ts';
import { type HttpKeysRequest, parseKeysRequest } from './keys.ts';
import { parseRange, type RangeRequest } from './range.ts';

/*
 * Converts between HTTP and commands, without sockets.
 *
 * The key is the path without its first slash, percent-decoded to bytes: `/a%20b` is the key `a b`, `//a` is `/a`, and
 * `..` is a normal key. Encoded paths that start with `/-/` belong to the server itself. `/%2D/x` is the key `-/x`.
 * `/?key=..` names a key in the query, because many clients remove dot segments from a path.
 */

export type HttpHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

/** A parsed request. The body of a write follows separately. */
export type HttpRequest =
  | {
      readonly kind: 'read';
      readonly key: Uint8Array;
      readonly level: ReadLevel | undefined;
      readonly isHead: boolean;
      readonly conditions: ReadConditions;
      readonly range?: RangeRequest | undefined;
    }
  | {
      readonly kind: 'write';
      readonly key: Uint8Array;
      /** The TTL in milliseconds: 0 for the server's default, or `noTtl` for no expiry. */
      readonly ttlMs: number;
      /** Set if the time to live has no unit, and was probably meant in seconds. */
      readonly unitWarning?: string;
      /** Stored unchanged with the value. */
      readonly contentType: string | undefined;
      readonly condition: Condition | undefined;
      readonly idempotencyKey: string | undefined;
    }
  | {
      readonly kind: 'delete';
      readonly key: Uint8Array;
      readonly condition: Condition | undefined;
      readonly idempotencyKey: string | undefined;
    }
  /** Changes the value or its time to live, without a body. */
  | {
      readonly kind: 'update';
      readonly key: Uint8Array;
      readonly update: Update;
      readonly unitWarning?: string;
      readonly condition: Condition | undefined;
      readonly idempotencyKey: string | undefined;
    }
  | HttpKeysRequest
  /** A request for any other path of the server itself, such as `/-/metrics`. */
  | { readonly kind: 'internal'; readonly path: string };

/** Parses a request line and its headers. Throws a `DcacheError`. */
export function parseHttpRequest(method: string, target: string, headers: HttpHeaders, limits: Limits): HttpRequest {
  const queryStart = target.indexOf('?');
  const path = queryStart === -1 ? target : target.slice(0, queryStart);
  // As in `URL.search`, this includes the `?`.
  const search = queryStart === -1 ? '' : target.slice(queryStart);
  if (isInternalPath(path)) {
    const keysRequest = parseKeysRequest(method, path, search.slice(1), limits, textOf(headers['last-event-id']));
    if (keysRequest) return keysRequest;
    // Check only GET and HEAD. For any other method, the error should be about the method itself.
    if (search !== '' && (method === 'GET' || method === 'HEAD')) checkNoParameters(path, search);
    return { kind: 'internal', path };
  }
  if (target === '*' && method === 'OPTIONS') throw methodNotAllowed(method);
  if (!path.startsWith('/'))
    throw new DcacheError('bad-argument', `the request target ${JSON.stringify(target.slice(0, 80))} is not a path`);
  const keyParameter = path === '/' && search !== '' ? splitKey(search) : undefined;
  const queryText =
    keyParameter?.query ?? (search !== '' && path.includes(turborepoPath) ? withoutTeam(search) : search);
  const query = queryText === '' ? noParameters : parseQueryCached(method, queryText);
  const key = decodeKey(keyParameter?.key ?? path.slice(1));
  if (key.length === 0 && method === 'GET')
    throw new DcacheError(
      'bad-argument',
      'the path contains no key; use GET /KEY to read a key, or open /-/ for the web UI',
    );
  checkKey(key, limits);
  return parseSingleKeyRequest(method, key, query, headers);
}

/** Builds the request for a single key, which has already been validated. */
function parseSingleKeyRequest(
  method: string,
  key: Uint8Array,
  query: QueryParameters,
  headers: HttpHeaders,
): HttpRequest {
  switch (method) {
    case 'GET':
    case 'HEAD':
      return {
        kind: 'read',
        key,
        level: parseReadLevel(query.consistency, 'consistency'),
        isHead: method === 'HEAD',
        conditions: parseReadConditions(headers['if-match'], headers['if-none-match']),
        ...(method === 'GET' && headers['range'] && { range: parseRange(headers['range'], headers['if-range']) }),
      };
    case 'POST':
    case 'PUT':
      rejectPartialContent(headers);
      rejectEncodedContent(headers);
      if (query.add !== undefined || query.touch !== undefined)
        return {
          kind: 'update',
          key,
          update: parseUpdate(query, headers),
          ...unitWarningOf(query),
          condition: parseWriteCondition(headers['if-match'], headers['if-none-match']),
          idempotencyKey: parseIdempotencyKey(headers['idempotency-key']),
        };
      return {
        kind: 'write',
        key,
        ttlMs: parseTtl(query.ttl),
        ...unitWarningOf(query),
        contentType: textOf(headers['content-type']),
        condition: parseWriteCondition(headers['if-match'], headers['if-none-match']),
        idempotencyKey: parseIdempotencyKey(headers['idempotency-key']),
      };
    case 'DELETE':
      return {
        kind: 'delete',
        key,
        condition: parseWriteCondition(headers['if-match'], headers['if-none-match']),
        idempotencyKey: parseIdempotencyKey(headers['idempotency-key']),
      };
    default:
      throw methodNotAllowed(method);
  }
}

/** Splits a query into its `key` parameter and the remaining query. Returns undefined if it has no `key`. */
function splitKey(query: string): { readonly key: string; readonly query: string } | undefined {
  const parts = query.slice(1).split('&');
  const at = parts.findIndex((part) => part.startsWith('key='));
  if (at === -1) return undefined;
  const [key] = parts.splice(at, 1) as [string];
  return { key: key.slice('key='.length).replaceAll('+', ' '), query: parts.length === 0 ? '' : `?${parts.join('&')}` };
}

/** The part of a path that identifies a request of Turborepo's remote cache API. */
const turborepoPath = '/v8/artifacts/';

/** Removes the team, which Turborepo must send. The path before `turborepoPath` separates teams instead. */
function withoutTeam(search: string): string {
  const parts = search
    .slice(1)
    .split('&')
    .filter((part) => !/^(slug|teamId)=/.test(part));
  return parts.length === 0 ? '' : `?${parts.join('&')}`;
}

/** Parses `?add=5`, with an optional `ttl` for a new entry, or `?touch=10m`. */
function parseUpdate({ add, touch, ttl }: QueryParameters, headers: HttpHeaders): Update {
  const name = add === undefined ? 'touch' : 'add';
  const hasBody = (textOf(headers['content-length']) ?? '0') !== '0' || headers['transfer-encoding'] !== undefined;
  if (hasBody) throw new DcacheError('bad-argument', `a request with ${name} must not have a body`);
  if (touch !== undefined) {
    if (add !== undefined || ttl !== undefined)
      throw new DcacheError(
        'bad-argument',
        'touch cannot be combined with add or ttl; pass the new TTL as its value, such as touch=10m',
      );
    return { type: UpdateType.expire, expiry: toExpiry(parseTtl(touch, 'touch')), only: ExpireOnly.always };
  }
  const amount = /^[+-]?\d{1,19}$/.test(add!) ? BigInt(add!) : undefined;
  if (amount === undefined || !isInteger64(amount))
    throw new DcacheError('bad-argument', `add must be a 64-bit integer, got ${JSON.stringify(add!.slice(0, 40))}`);
  return { type: UpdateType.add, amount, expiry: toExpiry(parseTtl(ttl)) };
}

/** Converts a result of `parseTtl`. An absent TTL (0) keeps the current expiry. */
function toExpiry(ttlMs: number): Expiry {
  if (ttlMs === 0) return keepExpiry;
  return ttlMs === noTtl ? { type: ExpiryType.never, ms: 0 } : { type: ExpiryType.after, ms: ttlMs };
}

/** Rejects partial content, which must not replace the whole value (RFC 9110 §14.5). */
function rejectPartialContent(headers: HttpHeaders): void {
  const range = textOf(headers['content-range']);
  if (range === undefined) return;
  throw new DcacheError(
    'bad-argument',
    `partial writes are not supported, got Content-Range ${JSON.stringify(range.slice(0, 80))}; send the whole value without that header`,
  );
}

/** Rejects a content coding, because the header is not stored, and readers would mistake the value (RFC 9110 §8.4). */
function rejectEncodedContent(headers: HttpHeaders): void {
  const coding = textOf(headers['content-encoding']);
  if (!coding || coding.toLowerCase() === 'identity') return;
  throw new DcacheError(
    'bad-argument',
    `Content-Encoding is not stored, got ${JSON.stringify(coding.slice(0, 80))}; send the value uncompressed, or remove the header and use a Content-Type such as application/gzip`,
    { httpStatus: 415 },
  );
}

/** Whether a target in a request line is one of the server's own pages. */
export function isInternalPath(target: string): boolean {
  return target.startsWith('/-') && (target.length === 2 || target[2] === '/' || target[2] === '?');
}

function methodNotAllowed(method: string): DcacheError {
  return new DcacheError('method-not-allowed', `${method} is not supported; use ${allowedMethods}`);
}

/** The `Allow` header for a key. */
export const allowedMethods = 'GET, HEAD, POST, PUT, DELETE';

/** Creates the command for a `write` request with its body. */
export function httpWriteCommand(request: HttpRequest & { kind: 'write' }, value: Uint8Array): Command {
  const { key, ttlMs, condition } = request;
  const storedForm = typedValue(request.contentType, value);
  return {
    type: CommandType.set,
    key,
    value: storedForm.value,
    ttlMs,
    flags: storedForm.flags,
    condition,
    session: undefined,
    idempotency: undefined,
  };
}

function textOf(header: string | readonly string[] | undefined): string | undefined {
  return header === undefined || typeof header === 'string' ? header : header.join();
}

/**
 * Returns a value's response headers: its revision, type and remaining TTL in milliseconds, if any. Typed values are
 * sandboxed, because an HTML page written by another client could otherwise read and write every key.
 */
export function httpFoundHeaders(found: Found, nowMs: number): Record<string, string | number> {
  const headers = {
    'content-type': found.contentType ?? contentTypeOf(found.flags),
    'content-length': found.value.length,
    etag: formatEtag(found.revision),
    ...(found.expiresAtMs === 0 ? {} : { 'dcache-ttl': ttlLeft(found.expiresAtMs, nowMs) }),
  };
  // The low byte of the flags identifies a common media type.
  const isUntyped = found.contentType === undefined && (found.flags & 0xff) === 0;
  if (isUntyped) return headers;
  return { ...headers, 'x-content-type-options': 'nosniff', 'content-security-policy': 'sandbox' };
}

interface QueryParameters {
  readonly consistency?: string;
  readonly ttl?: string;
  readonly add?: string;
  readonly touch?: string;
}

const noParameters: QueryParameters = {};

/** The query parameters of each method. */
const parametersByMethod: Readonly<Record<string, readonly (keyof QueryParameters)[]>> = {
  GET: ['consistency'],
  HEAD: ['consistency'],
  POST: ['ttl', 'add', 'touch'],
  PUT: ['ttl'],
  DELETE: [],
};

/**
 * Caches the last parsed query, because consecutive requests usually repeat it. Parsing a query costs as much as
 * parsing all the headers.
 */
let lastQuery: { readonly method: string; readonly query: string; readonly parsedQuery: QueryParameters } | undefined;

function parseQueryCached(method: string, query: string): QueryParameters {
  if (lastQuery?.query === query && lastQuery.method === method) return lastQuery.parsedQuery;
  const parsedQuery = parseQuery(method, query);
  lastQuery = { method, query, parsedQuery };
  return parsedQuery;
}

/**
 * Parses `query`, including its leading `?`. Unknown parameters are rejected, because ignoring a typo such as `?tll=5s`
 * would store a value that never expires.
 */
function parseQuery(method: string, query: string): QueryParameters {
  const allowedNames = Object.hasOwn(parametersByMethod, method) ? parametersByMethod[method]! : undefined;
  // The caller reports the unsupported method.
  if (allowedNames === undefined) return noParameters;
  const parsedQuery: { -readonly [Name in keyof QueryParameters]: QueryParameters[Name] } = {};
  for (const [name, value] of new URLSearchParams(query)) {
    const parameterName = allowedNames.find((candidate) => candidate === name);
    if (parameterName === undefined)
      throw new DcacheError(
        'bad-argument',
        `${method} has no parameter ${JSON.stringify(name.slice(0, 40))}; valid parameters: ${allowedNames.length === 0 ? 'none' : allowedNames.join(', ')} (encode a ? in the key as %3F)`,
      );
    if (parsedQuery[parameterName] !== undefined)
      throw new DcacheError('bad-argument', `the parameter ${parameterName} must not be repeated`);
    parsedQuery[parameterName] = value;
  }
  return parsedQuery;
}

/** Rejects any query parameter, because the server's own pages have none. */
function checkNoParameters(path: string, query: string): void {
  const [name] = new URLSearchParams(query).keys();
  if (name !== undefined)
    throw new DcacheError(
      'bad-argument',
      `${path.slice(0, 40)} accepts no parameters, got ${JSON.stringify(name.slice(0, 40))}`,
    );
}

/** Returns a warning to spread into the request if its TTL has no unit and was probably meant in seconds. */
function unitWarningOf({ ttl, touch }: QueryParameters): { readonly unitWarning: string } | undefined {
  const text = touch ?? ttl;
  const unitWarning =
    text && missingUnitWarning(`the HTTP parameter ${touch === undefined ? 'ttl' : 'touch'}`, text, usualTtlMs);
  return unitWarning ? { unitWarning } : undefined;
}

/** Parses a TTL parameter to milliseconds. Returns 0 if it is absent, and `noTtl` for `none`. */
function parseTtl(text: string | undefined, name = 'ttl'): number {
  if (text === undefined) return 0;
  if (text === 'none') return noTtl;
  const ttlMs = parseDuration(text, name);
  if (ttlMs === 0)
    throw new DcacheError(
      'bad-argument',
      `${name} must be greater than 0; use ${name}=none for no expiry, or DELETE to remove the key`,
    );
  return ttlMs;
}
