import { DcacheError, decodeKey, type HttpHeaders } from '#protocol/commands';
import type { Words } from '#redis';
import { restMethods, restPath } from '../http/internal.ts';

/** The parsed request line and headers of a request under `/-/redis`. */
export interface RestRequest {
  /**
   * A `json` request has one command in its body, a `path` request has it in the URL, and `events` is a subscription.
   * `pipeline` and `multi-exec` have a list of commands in the body.
   */
  readonly kind: 'json' | 'path' | 'pipeline' | 'multi-exec' | 'events';
  readonly database: string | undefined;
  /** The command and arguments from the path. The body is appended as the next argument, followed by `options`. */
  readonly words: Words;
  /** The query parameters as command arguments: `?EX=10&NX` becomes `EX`, `10`, `NX`. */
  readonly options: Words;
  readonly authorization: string | undefined;
  readonly format: 'json' | 'base64' | 'resp2';
}

const streamingCommands: ReadonlySet<string> = new Set(['subscribe', 'psubscribe', 'ssubscribe', 'monitor']);

/** Parses `/-/redis[/database][/command/argument...][?option=value...]`. Throws a `DcacheError`. */
export function parseRestRequest(method: string, target: string, headers: HttpHeaders): RestRequest {
  if (!restMethods.split(', ').includes(method))
    throw new DcacheError('method-not-allowed', `${method} is not supported here; use ${restMethods}`);
  const queryStart = target.indexOf('?');
  const path = queryStart === -1 ? target : target.slice(0, queryStart);
  const parameters = queryStart === -1 ? [] : target.slice(queryStart + 1).split('&');
  const words = path.slice(restPath.length).split('/').slice(1).map(decode);
  const database = /^\d+$/.test(words[0] ?? '') ? words.shift() : undefined;
  const options: string[] = [];
  let authorization = headers['authorization']?.toString();
  for (const parameter of parameters) {
    const [name, ...rest] = parameter.split('=');
    const value = rest.join('=');
    if (name === '_token') authorization ??= `Bearer ${decode(value)}`;
    else if (name) {
      options.push(decodeQueryText(name));
      if (value) options.push(decodeQueryText(value));
    }
  }
  const kind = kindOf(words);
  if (kind !== 'path' && kind !== 'events' && options.length > 0)
    throw new DcacheError('bad-argument', '_token is the only query parameter allowed when the body contains commands');
  const format = formatOf(headers);
  if (format === 'resp2' && kind === 'multi-exec')
    throw new DcacheError('bad-argument', 'multi-exec supports only JSON responses; remove Upstash-Response-Format');
  return { kind, database, words, options, authorization, format };
}

/** Decodes percent-encoding into a string with one character per byte. */
function decode(text: string): string {
  return Buffer.from(decodeKey(text)).toString('latin1');
}

/** In a query string, `+` also stands for a space. */
function decodeQueryText(text: string): string {
  return decode(text.replaceAll('+', ' '));
}

function kindOf(words: Words): RestRequest['kind'] {
  const name = words[0]?.toLowerCase() ?? '';
  if (streamingCommands.has(name)) return 'events';
  // The path has arguments. A trailing slash only adds an empty second word, which does not count.
  if (words.length > 2 || words[1]) return 'path';
  if (name === '') return 'json';
  return name === 'pipeline' || name === 'multi-exec' ? name : 'path';
}

function formatOf(headers: HttpHeaders): RestRequest['format'] {
  const format = headers['upstash-response-format']?.toString().toLowerCase() ?? 'json';
  const encoding = headers['upstash-encoding']?.toString().toLowerCase();
  if (format !== 'json' && format !== 'resp2')
    throw new DcacheError('bad-argument', 'Upstash-Response-Format must be json or resp2');
  if (encoding === undefined) return format;
  if (encoding !== 'base64' || format !== 'json')
    throw new DcacheError('bad-argument', 'Upstash-Encoding must be base64, and requires JSON responses');
  return 'base64';
}
