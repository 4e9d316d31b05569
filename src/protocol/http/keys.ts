import type { ReadLevel } from '../command-handler.ts';
import { DcacheError } from '../errors.ts';
import { checkKey, type Limits, maxManyKeys } from '../limits.ts';
import { parseReadLevel } from '../read-level.ts';
import { type WatchFilter, watchFilter } from '../watch.ts';
import { decodeKey } from './key.ts';

/*
 * HTTP requests for several keys. They use the server's own paths:
 *
 *   GET    /-/values?key=a&key=b          the values, read atomically
 *   GET    /-/keys?prefix=p&cursor=c      a page of the keys with the prefix p
 *   DELETE /-/keys?prefix=p&cursor=c      deletes the keys of a page
 *   GET    /-/watch?prefix=p              changes to these keys; `key=a&key=b` for single keys
 */

export type HttpKeysRequest =
  | {
      readonly kind: 'values';
      readonly keys: readonly Uint8Array[];
      readonly level: ReadLevel | undefined;
      readonly isHead: boolean;
    }
  | {
      readonly kind: 'keys' | 'delete-keys';
      readonly prefix: Uint8Array;
      /** The cursor returned with the previous page, or an empty string for the first page. */
      readonly cursor: string;
      readonly level: ReadLevel | undefined;
      readonly isHead: boolean;
    }
  | {
      readonly kind: 'watch';
      readonly filter: WatchFilter;
      /** The position to resume from, or undefined to receive only new changes. */
      readonly position: string | undefined;
    };

/**
 * Parses a multi-key request, or returns undefined for other paths and methods. `query` excludes the `?`. `lastEventId`
 * is the position that a browser sends when it reconnects to a watch. Throws a `DcacheError`.
 */
export function parseKeysRequest(
  method: string,
  path: string,
  query: string,
  limits: Limits,
  lastEventId?: string,
): HttpKeysRequest | undefined {
  const isRead = method === 'GET' || method === 'HEAD';
  const isHead = method === 'HEAD';
  if (path === '/-/values' && isRead) {
    const { key: keys = [], consistency } = parseParameters(`${method} ${path}`, query, ['key', 'consistency']);
    if (keys.length === 0 || keys.length > maxManyKeys)
      throw new DcacheError(
        'bad-argument',
        `the request must have 1 to ${maxManyKeys} keys, as in key=a&key=b, got ${keys.length}`,
      );
    for (const key of keys) checkKey(key, limits);
    return { kind: 'values', keys, level: parseReadLevel(textOf(consistency), 'consistency'), isHead };
  }
  if (path === '/-/watch' && method === 'GET') {
    const {
      prefix,
      key: keys = [],
      position,
    } = parseParameters(`${method} ${path}`, query, ['prefix', 'key', 'position']);
    const filter = watchFilter(prefix?.[0] ?? new Uint8Array(), keys, limits);
    return { kind: 'watch', filter, position: lastEventId || textOf(position) };
  }
  if (path !== '/-/keys' || !(isRead || method === 'DELETE')) return undefined;
  const names = isRead ? ['prefix', 'cursor', 'consistency'] : ['prefix', 'cursor'];
  const { prefix, cursor, consistency } = parseParameters(`${method} ${path}`, query, names);
  const [keyPrefix = new Uint8Array()] = prefix ?? [];
  if (!isRead && keyPrefix.length === 0)
    throw new DcacheError('bad-argument', 'DELETE /-/keys requires a non-empty prefix, such as prefix=user:');
  const level = parseReadLevel(textOf(consistency), 'consistency');
  const page = { prefix: keyPrefix, cursor: textOf(cursor) ?? '', level, isHead };
  return { kind: isRead ? 'keys' : 'delete-keys', ...page };
}

type ValuesByName = Partial<Record<string, Uint8Array[]>>;

/** Parses the query to bytes, because keys are bytes. Only `key` can occur several times. */
function parseParameters(route: string, query: string, names: readonly string[]): ValuesByName {
  const parameters: ValuesByName = {};
  for (const part of query.split('&')) {
    if (part === '') continue;
    const equalsAt = part.indexOf('=');
    const name = equalsAt === -1 ? part : part.slice(0, equalsAt);
    if (!names.includes(name))
      throw new DcacheError(
        'bad-argument',
        `${route} has no parameter ${JSON.stringify(name.slice(0, 40))}; valid parameters: ${names.join(', ')}`,
      );
    parameters[name] ??= [];
    const values = parameters[name];
    if (values.length > 0 && name !== 'key')
      throw new DcacheError('bad-argument', `the parameter ${name} must not be repeated`);
    // Key listings encode `.` and `..` with a `?key=` prefix (see `encodeKey`), so accept that form too.
    const text = part.slice(name.length + (part.startsWith('=?key=', name.length) ? '=?key='.length : 1));
    values.push(decodeKey(text.replaceAll('+', ' ')));
  }
  return parameters;
}

/** Returns a parameter's first value as Latin-1 text, truncated to 100 characters. */
function textOf(values: readonly Uint8Array[] | undefined): string | undefined {
  return values?.[0] && String.fromCharCode(...values[0].subarray(0, 100));
}
