import type { HttpHeaders } from '#protocol';
import { isHost } from './head.ts';

/** The header lines of a request. Requests share them if they differ at most in the value of Content-Length. */
export interface HeaderLines {
  /** The parsed headers, with lowercase names. */
  readonly headers: HttpHeaders;
  /** The text before and after the Content-Length value. If that header is absent, `before` contains all the lines. */
  readonly before: string;
  readonly after: string;
  /** The Content-Length value of the request that these lines were parsed from. */
  readonly lengthText: string | undefined;
  /**
   * For a request without Content-Length, the text after the target: the HTTP version, these lines and a blank line.
   */
  readonly rest: string | undefined;
}

/** A request whose head (request line and headers) is complete and simple enough for the fast path. */
export class PlainRequest {
  readonly method: string;
  readonly target: string;
  readonly lines: HeaderLines;
  /** The request's offset in the input buffer. */
  readonly start: number;
  readonly bodyStart: number;
  readonly bodyBytes: number;
  readonly #lengthText: string | undefined;

  constructor(
    method: string,
    target: string,
    lines: HeaderLines,
    start: number,
    bodyStart: number,
    lengthText: string | undefined,
  ) {
    this.method = method;
    this.target = target;
    this.lines = lines;
    this.start = start;
    this.bodyStart = bodyStart;
    this.#lengthText = lengthText;
    this.bodyBytes = lengthText === undefined ? 0 : Number(lengthText);
  }

  /** The offset of the next request. */
  get end(): number {
    return this.bodyStart + this.bodyBytes;
  }

  /** The headers, with lowercase names. Requests share this object, so handlers must not modify it. */
  get headers(): HttpHeaders {
    const { headers, lengthText } = this.lines;
    if (this.#lengthText === lengthText) return headers;
    return Object.assign(Object.create(null), headers, { 'content-length': this.#lengthText });
  }
}

/** A longer head is left to the full parser. */
const maxHeadBytes = 16_384;
const maxHeaders = 64;

/** The methods that this parser accepts. `body` requires a Content-Length, and `no body` allows only an empty body. */
const bodyRules: Readonly<Record<string, 'no body' | 'body'>> = {
  GET: 'no body',
  HEAD: 'no body',
  DELETE: 'no body',
  POST: 'body',
  PUT: 'body',
};

/** Headers that change how `node:http` reads the message or handles its connection. */
const unsupportedHeaders = new Set([
  '__proto__',
  'connection',
  'expect',
  'http2-settings',
  'keep-alive',
  'proxy-connection',
  'set-cookie',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

/** The end of the request line. */
const versionSuffix = ' HTTP/1.1';

/** `readRepeated` skips longer input, which probably contains more than one request. */
const maxRepeatBytes = 2_048;

/** Maximum number of digits of a Content-Length. */
const maxLengthDigits = 15;
const contentLengthPattern = /^\d{1,15}$/;

/** Matches a valid header name (RFC 9110 §5.6.2). */
const tokenPattern = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;

/** Visible ASCII, plus spaces inside a value (RFC 9110 §5.5). Requests with other bytes go to the full parser. */
const visibleAsciiPattern = /^[!-~]+$/;
const valuePattern = /^(?:[!-~](?:[ -~]*[!-~])?)?$/;

/** Trims spaces and tabs. A regular expression would be slower, as it would try a match at each inner space. */
function trimWhitespace(text: string, from: number, to: number): string {
  let start = from;
  let end = to;
  while (start < end && isBlank(text.charCodeAt(start))) start++;
  while (end > start && isBlank(text.charCodeAt(end - 1))) end--;
  return text.slice(start, end);
}

function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09;
}

const crlfBytes = 2;
const headEnd = Buffer.from('\r\n\r\n');

/**
 * Parses simple requests: a known method, HTTP/1.1, one Host, each header once, values without control characters, and
 * a body with one Content-Length (RFC 9112). Everything else is `other`, never an error, and is left to a complete
 * parser.
 */
export class PlainRequestParser {
  /** The header lines parsed most recently, on any connection. Most requests repeat them. */
  #lastLines: HeaderLines | undefined;

  /**
   * Returns the request at `start`, `more` if its head is incomplete, or `other`. `previousLines` come from the
   * last request on this connection.
   */
  read(bytes: Buffer, start = 0, previousLines?: HeaderLines): PlainRequest | 'more' | 'other' {
    const repeatedRequest =
      start === 0 && previousLines?.rest !== undefined
        ? readRepeated(bytes, previousLines, previousLines.rest)
        : undefined;
    if (repeatedRequest !== undefined) return repeatedRequest;
    const end = bytes.indexOf(headEnd, start);
    if (end === -1) return bytes.length - start > maxHeadBytes ? 'other' : 'more';
    if (end - start > maxHeadBytes) return 'other';
    // Include the last header's CRLF, but not the blank line.
    const head = bytes.toString('latin1', start, end + crlfBytes);
    const lineEnd = head.indexOf('\r\n');
    const methodEnd = head.indexOf(' ');
    const targetEnd = lineEnd - versionSuffix.length;
    if (methodEnd === -1 || targetEnd <= methodEnd || !head.startsWith(versionSuffix, targetEnd)) return 'other';
    const method = head.slice(0, methodEnd);
    const bodyRule = Object.hasOwn(bodyRules, method) ? bodyRules[method] : undefined;
    const target = head.slice(methodEnd + 1, targetEnd);
    // `visibleAsciiPattern` does not match spaces, so this also rejects a target that contains one.
    if (bodyRule === undefined || !target.startsWith('/') || !visibleAsciiPattern.test(target)) return 'other';
    const linesStart = lineEnd + crlfBytes;
    const lines = this.#reuseOrParseLines(head, linesStart, previousLines);
    if (lines === undefined) return 'other';
    const lengthText =
      lines.lengthText === undefined
        ? undefined
        : head.slice(linesStart + lines.before.length, head.length - lines.after.length);
    const request = new PlainRequest(method, target, lines, start, end + 2 * crlfBytes, lengthText);
    const hasUnsupportedBody = bodyRule === 'body' ? lengthText === undefined : request.bodyBytes > 0;
    return hasUnsupportedBody ? 'other' : request;
  }

  /** Returns the header lines at offset `at`, parsing them only if they are new. Undefined if they are not simple. */
  #reuseOrParseLines(head: string, at: number, previousLines: HeaderLines | undefined): HeaderLines | undefined {
    if (previousLines !== undefined && hasLines(head, at, previousLines)) return previousLines;
    if (this.#lastLines !== undefined && hasLines(head, at, this.#lastLines)) return this.#lastLines;
    const parsedLines = readLines(head.slice(at));
    if (parsedLines !== undefined) this.#lastLines = parsedLines;
    return parsedLines;
  }
}

/** Returns the request if `bytes` is a single GET with known header lines. This is what most clients send. */
function readRepeated(bytes: Buffer, lines: HeaderLines, rest: string): PlainRequest | undefined {
  if (bytes.length > maxRepeatBytes) return undefined;
  const text = bytes.toString('latin1');
  const targetEnd = text.length - rest.length;
  if (!text.startsWith('GET /') || !text.endsWith(rest)) return undefined;
  const target = text.slice('GET '.length, targetEnd);
  return visibleAsciiPattern.test(target)
    ? new PlainRequest('GET', target, lines, /* start */ 0, /* bodyStart */ text.length, /* lengthText */ undefined)
    : undefined;
}

/** Whether a head has these header lines at offset `at`, with any Content-Length. */
function hasLines(head: string, at: number, { before, after, lengthText }: HeaderLines): boolean {
  if (!head.startsWith(before, at)) return false;
  const start = at + before.length;
  if (lengthText === undefined) return start === head.length;
  const end = head.length - after.length;
  if (end <= start || end > start + maxLengthDigits || !head.endsWith(after)) return false;
  for (let digit = start; digit < end; digit++) if (!isDigit(head.charCodeAt(digit))) return false;
  return true;
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}

/** Parses header lines. Returns undefined if any of them needs the full parser. */
function readLines(text: string): HeaderLines | undefined {
  const headers: Record<string, string> = Object.create(null);
  let headerCount = 0;
  let lengthAt = text.length;
  for (let at = 0; at < text.length;) {
    const end = text.indexOf('\r\n', at);
    const colon = text.indexOf(':', at);
    if (colon === -1 || colon > end || ++headerCount > maxHeaders) return undefined;
    const name = text.slice(at, colon);
    const lowerName = name.toLowerCase();
    const value = trimWhitespace(text, colon + 1, end);
    if (!tokenPattern.test(name) || !valuePattern.test(value) || lowerName in headers) return undefined;
    const isKeepAlive = lowerName === 'connection' && value.toLowerCase() === 'keep-alive';
    if (unsupportedHeaders.has(lowerName) && !isKeepAlive) return undefined;
    headers[lowerName] = value;
    if (lowerName === 'content-length') lengthAt = text.indexOf(value, colon + 1);
    at = end + crlfBytes;
  }
  const { host, 'content-length': lengthText } = headers;
  if (host === undefined || !isHost(host) || (lengthText !== undefined && !contentLengthPattern.test(lengthText)))
    return undefined;
  const after = text.slice(lengthAt + (lengthText?.length ?? 0));
  const rest = lengthText === undefined ? `${versionSuffix}\r\n${text}\r\n` : undefined;
  return { headers, before: text.slice(0, lengthAt), after, lengthText, rest };
}
