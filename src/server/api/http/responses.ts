import {
  contentTypeOf,
  type ErrorCode,
  formatEtag,
  hasTypePrefix,
  noSuchKey,
  splitTyped,
  ttlLeft,
} from '#protocol/commands';
import type { StoredValue } from '#store';
import type { ResponseHeaders } from './exchange.ts';

// An `import` of `node:http` would also load the WebSocket client, which takes 3 MiB.
const { STATUS_CODES } = process.getBuiltinModule('node:http');

/** Returns the final header lines of a keep-alive response. The connection closes after `idleMs` without a request. */
export function keepAliveEndingOf(idleMs: number): string {
  return `connection: keep-alive\r\nkeep-alive: timeout=${Math.floor(idleMs / 1_000)}\r\n\r\n`;
}

/** The final header lines of a response after which the connection closes. */
export const closeEnding = 'connection: close\r\n\r\n';

/** Matches a valid header value (RFC 9110 §5.5). A line break would allow header injection. */
const fieldPattern = /^[\t\x20-\x7e\x80-\xff]*$/;

/** Formats a response's status line and headers. `ending` is `closeEnding` or the result of `keepAliveEndingOf`. */
export function formatResponseHead(status: number, headers: ResponseHeaders, ending: string): string {
  return headLines(status, headers) + dateHeader() + ending;
}

function headLines(status: number, headers: ResponseHeaders): string {
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Status'}\r\n`;
  for (const name in headers) {
    const value = headers[name]!;
    if (typeof value === 'string' && !fieldPattern.test(value))
      throw new TypeError(`the header ${name} cannot have the value ${JSON.stringify(value)}`);
    head += `${name}: ${value}\r\n`;
  }
  return head;
}

/** Returns the headers for an error response, whose body is one line of text. */
export function errorHeaders(code: ErrorCode, body: string): Record<string, string | number> {
  return {
    'content-type': 'text/plain; charset=utf-8',
    'content-length': Buffer.byteLength(body),
    'dcache-error': code,
  };
}

/** Formats a complete error response with `Connection: close`. */
export function formatErrorResponse(
  status: number,
  code: ErrorCode,
  text: string,
  headers: ResponseHeaders = {},
): string {
  const body = `${text}\n`;
  return formatResponseHead(status, { ...errorHeaders(code, body), ...headers }, closeEnding) + body;
}

/** Formats the complete response to a write. */
export function formatWriteResponse(revision: number, ending: string): string {
  const head = `HTTP/1.1 200 OK\r\netag: ${formatEtag(revision)}\r\ncontent-length: 0\r\n`;
  return head + dateHeader() + ending;
}

/** Formats the complete response to a read of a small value. Its headers must match those of `httpFoundHeaders`. */
export function formatValueResponse(found: StoredValue, nowMs: number, ending: string): string {
  const { bytes, at, length, flags, revision, expiresAtMs } = found;
  // A content type that is not well known is stored as a prefix of the value.
  const typedValue = hasTypePrefix(flags) ? splitTyped(bytes.subarray(at, at + length)) : undefined;
  const valueBytes = typedValue ? typedValue.value.length : length;
  const ttlHeader = expiresAtMs === 0 ? '' : `dcache-ttl: ${ttlLeft(expiresAtMs, nowMs)}\r\n`;
  // The low byte of the flags identifies a well-known content type. Sandbox any value whose type a client chose, so
  // that a browser does not run it.
  const securityHeaders = typedValue || (flags & 0xff) !== 0 ? sandboxHeaders : '';
  const head = `HTTP/1.1 200 OK\r\ncontent-type: ${typedValue?.contentType ?? contentTypeOf(flags)}\r\ncontent-length: ${valueBytes}\r\netag: ${formatEtag(revision)}\r\n`;
  const body = storedText(bytes, at + length - valueBytes, valueBytes);
  return head + ttlHeader + securityHeaders + dateHeader() + ending + body;
}

/** Cached `Buffer` views of the store's memory. Creating a view per read would cost more than copying a small value. */
const buffers = new WeakMap<Uint8Array, Buffer>();

/** Returns a stored value as a string with one character per byte. */
function storedText(bytes: Uint8Array, at: number, length: number): string {
  let buffer = buffers.get(bytes);
  if (buffer === undefined) {
    buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    buffers.set(bytes, buffer);
  }
  return buffer.toString('latin1', at, at + length);
}

const sandboxHeaders = 'x-content-type-options: nosniff\r\ncontent-security-policy: sandbox\r\n';

/** Formats the complete response to a read of a missing key. */
export function formatNoSuchKeyResponse(ending: string): string {
  return noSuchKeyHead + dateHeader() + ending + noSuchKeyText;
}

const noSuchKeyText = `${noSuchKey.message}\n`;
const noSuchKeyHead = headLines(404, errorHeaders(noSuchKey.code, noSuchKeyText));

let cachedDateHeader = '';

/** Returns the Date header (RFC 9110 §6.6.1). A timer expires the cached text, to avoid a clock read per response. */
function dateHeader(): string {
  if (cachedDateHeader === '') {
    const now = new Date();
    cachedDateHeader = `date: ${now.toUTCString()}\r\n`;
    setTimeout(() => {
      cachedDateHeader = '';
    }, 1_000 - now.getMilliseconds()).unref();
  }
  return cachedDateHeader;
}
