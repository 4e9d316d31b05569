import type { IncomingMessage } from 'node:http';
import type { ErrorCode } from '#protocol';

/** The reason for rejecting a request line or its headers. */
export interface HeadFault {
  readonly status: number;
  readonly code: ErrorCode;
  readonly text: string;
}

/** Maximum number of header lines in a request. By default, `node:http` silently drops further lines. */
const maxHeaderLines = 1_000;
/** Maximum number of characters of a header that an error message quotes. */
const maxQuotedLength = 100;

/**
 * Headers that may appear only once. If one is repeated, `node:http` silently keeps the first value (see
 * `message.headers`).
 */
const singletonHeaders: ReadonlySet<string> = new Set(['authorization', 'content-type']);

/** Matches `uri-host [ ":" port ]` (RFC 9112 §3.2, RFC 3986 §3.2.2), which may be empty. */
const hostPattern = /^(?:\[[0-9A-Fa-fv:.]+\]|(?:[\w\-.~!$&'()*+,;=]|%[0-9A-Fa-f]{2})*)(?::\d*)?$/;

export function isHost(text: string): boolean {
  return hostPattern.test(text);
}

/** The absolute form of a target, as clients send it to proxies: scheme, host, path and query. (RFC 9112 §3.2.2) */
const absoluteForm = /^https?:\/\/([^/?#]*)((?:[/?#].*)?)$/i;

/**
 * Returns the host and the path of a target in absolute form. The host replaces the `Host` header. Undefined for other
 * targets.
 */
export function parseAbsoluteTarget(target: string): { readonly host: string; readonly path: string } | undefined {
  if (target.startsWith('/')) return undefined;
  const [, host, path] = absoluteForm.exec(target) ?? [];
  if (host === undefined || path === undefined) return undefined;
  return { host, path: path.startsWith('/') ? path : `/${path}` };
}

/** Finds errors that `node:http` accepts or silently corrects, but that a server must reject. */
export function findHeadFault({ rawHeaders, httpVersion, url = '' }: IncomingMessage): HeadFault | undefined {
  // `rawHeaders` alternates between names and values.
  const lineCount = rawHeaders.length / 2;
  if (lineCount > maxHeaderLines)
    return {
      status: 431,
      code: 'too-large',
      text: `the request has ${lineCount} header lines; the limit is ${maxHeaderLines}`,
    };
  const seen = new Set<string>();
  const hosts: string[] = [];
  const codings: string[] = [];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]!.toLowerCase();
    if (name === 'host') hosts.push(rawHeaders[i + 1]!);
    if (name === 'transfer-encoding') codings.push(rawHeaders[i + 1]!);
    if (singletonHeaders.has(name) && seen.has(name)) return badRequest(`the header ${name} must not be repeated`);
    seen.add(name);
  }
  // RFC 9112 §3.2.
  if (hosts.length > 1 || (hosts.length === 0 && httpVersion === '1.1'))
    return badRequest(`an HTTP/1.1 request must have exactly one Host header, got ${hosts.length}`);
  const invalidHost = [...hosts, parseAbsoluteTarget(url)?.host].find((host) => host !== undefined && !isHost(host));
  if (invalidHost !== undefined)
    return badRequest(
      `${JSON.stringify(invalidHost.slice(0, maxQuotedLength))} is not a valid Host; use a host name or address with an optional port`,
    );
  return findCodingFault(codings, httpVersion);
}

/** Rejects unknown transfer codings, so that an encoded body is not stored as the value. (RFC 9112 §6.1) */
function findCodingFault(codings: readonly string[], httpVersion: string): HeadFault | undefined {
  if (codings.length === 0) return undefined;
  if (httpVersion !== '1.1') return badRequest(`HTTP/${httpVersion} does not support Transfer-Encoding`);
  const coding = codings.join();
  if (coding.trim().toLowerCase() === 'chunked') return undefined;
  const text = `Transfer-Encoding must be chunked, got ${JSON.stringify(coding.slice(0, maxQuotedLength))}`;
  return { status: 501, code: 'bad-argument', text };
}

function badRequest(text: string): HeadFault {
  return { status: 400, code: 'bad-argument', text };
}
