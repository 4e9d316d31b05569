import { type HeaderList, tooLong } from './header-decoder.ts';

/** The result of validating request or response headers at the HTTP/2 level. */
export interface MessageHead {
  /** Why the message is malformed (RFC 9113 §8.1.1). Its stream is reset, and no handler is called. */
  readonly fault?: string;
  /** The length of the body according to content-length, if there is one. */
  readonly bodyBytes?: number;
  /** The status of a response. */
  readonly status?: number;
}

/** Lower-case `token` of RFC 9110 §5.6.2 (RFC 9113 §8.2.1). */
const fieldNamePattern = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;

/** Matches what a value must not have: NUL, CR, LF, or white space at either end (RFC 9113 §8.2.1). */
const invalidValuePattern = /[\0\r\n]|^[ \t]|[ \t]$/;

const methodPattern = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
const schemePattern = /^[A-Za-z][A-Za-z0-9+\-.]*$/;

/** Connection-specific headers, which HTTP/2 forbids (RFC 9113 §8.2.2). */
const connectionHeaders: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
]);

/** Header names are truncated to this length in error messages. */
const maxQuotedLength = 40;

const noFault: MessageHead = {};

/** Validates and parses request headers. */
export function parseRequestHead(headers: HeaderList): MessageHead {
  // The list was not stored, so it cannot be checked. The request is refused anyway.
  if (headers === tooLong) return noFault;
  return parseHead(headers, requestPseudoFault);
}

/** Validates and parses response headers (RFC 9113 §8.3.2). HTTP/2 has no status 101 (§8.6). */
export function parseResponseHead(headers: HeaderList): MessageHead {
  const head = parseHead(headers, (pseudo) => {
    if (!/^(?!101)[1-9]\d\d$/.test(pseudo.get(':status') ?? '')) return ':status is missing or invalid';
    return pseudo.size > 1 ? 'a response must have no pseudo-headers other than :status' : undefined;
  });
  // In a valid response, `:status` is the first header.
  return head.fault === undefined ? { ...head, status: Number(headers[1]) } : head;
}

/** Applies the rules that requests and responses share. `checkPseudo` then validates the pseudo-headers. */
function parseHead(headers: HeaderList, checkPseudo: typeof requestPseudoFault): MessageHead {
  const pseudo = new Map<string, string>();
  let host: string | undefined;
  let bodyBytes: number | undefined;
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i]!;
    const value = headers[i + 1]!;
    if (name.startsWith(':')) {
      const followsRegularHeader = pseudo.size * 2 !== i;
      if (followsRegularHeader) return { fault: `${name} must come before regular headers` };
      if (pseudo.has(name)) return { fault: `${name} occurs twice` };
      if (invalidValuePattern.test(value)) return { fault: `${name} has an invalid value` };
      pseudo.set(name, value);
      continue;
    }
    const fault = fieldFault(name, value);
    if (fault !== undefined) return { fault };
    if (name === 'host') {
      if (host !== undefined) return { fault: 'host occurs twice' };
      host = value;
    } else if (name === 'content-length') {
      if (bodyBytes !== undefined || !/^\d{1,15}$/.test(value))
        return { fault: 'content-length is not a single number' };
      bodyBytes = Number(value);
    }
  }
  const fault = checkPseudo(pseudo, host);
  if (fault !== undefined) return { fault };
  return bodyBytes === undefined ? noFault : { bodyBytes };
}

/** Returns why the trailers are malformed, or undefined if they are valid. */
export function trailersFault(headers: HeaderList): string | undefined {
  for (let i = 0; i < headers.length; i += 2) {
    const fault = fieldFault(headers[i]!, headers[i + 1]!);
    if (fault !== undefined) return fault;
  }
  return undefined;
}

function fieldFault(name: string, value: string): string | undefined {
  if (!fieldNamePattern.test(name))
    return `${JSON.stringify(name.slice(0, maxQuotedLength))} is not a valid lowercase header name`;
  if (invalidValuePattern.test(value)) return `${name} has an invalid value`;
  if (connectionHeaders.has(name)) return `${name} is not allowed in HTTP/2`;
  if (name === 'te' && value.toLowerCase() !== 'trailers') return 'te must be trailers';
  return undefined;
}

/** Checks the pseudo-headers (RFC 9113 §8.3.1, and §8.5 for CONNECT). */
function requestPseudoFault(pseudo: ReadonlyMap<string, string>, host: string | undefined): string | undefined {
  const method = pseudo.get(':method');
  const path = pseudo.get(':path');
  const authority = pseudo.get(':authority');
  if (method === undefined || !methodPattern.test(method)) return ':method is missing or invalid';
  for (const name of pseudo.keys())
    if (name !== ':method' && name !== ':scheme' && name !== ':path' && name !== ':authority')
      return `${name.slice(0, maxQuotedLength)} is not a valid request pseudo-header`;
  if (method === 'CONNECT')
    return authority === undefined || pseudo.size !== 2 ? 'CONNECT must have only :method and :authority' : undefined;
  if (!schemePattern.test(pseudo.get(':scheme') ?? '')) return ':scheme is missing or invalid';
  if (path === undefined || !(path.startsWith('/') || (path === '*' && method === 'OPTIONS')))
    return ':path is missing or invalid';
  if (authority?.includes('@')) return ':authority must not contain user information';
  if (host !== undefined && authority !== undefined && normalizeAuthority(host) !== normalizeAuthority(authority))
    return 'host and :authority differ';
  return undefined;
}

/** Converts an authority to lower case and removes a default or empty port. */
function normalizeAuthority(authority: string): string {
  return authority.toLowerCase().replace(/:(?:80|443)?$/, '');
}
