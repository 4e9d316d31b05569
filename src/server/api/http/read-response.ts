import {
  DcacheError,
  type Found,
  formatContentRange,
  formatEtag,
  type HttpRequest,
  httpFoundHeaders,
  judgeRead,
  selectRange,
} from '#protocol/commands';
import type { ResponseHeaders } from './exchange.ts';

interface ReadResponse {
  readonly status: number;
  readonly headers: ResponseHeaders;
  readonly body?: Uint8Array | undefined;
}

/** Builds the response to a GET or HEAD of an existing key. Throws a `DcacheError` if a precondition fails. */
export function readResponse(
  request: Extract<HttpRequest, { kind: 'read' }>,
  found: Found,
  nowMs: number,
): ReadResponse {
  const { value, revision, wholeLength } = found;
  const precondition = judgeRead(request.conditions, revision);
  if (precondition === 'failed') throw new DcacheError('precondition-failed', `the key's revision is ${revision}`);
  if (precondition === 'unchanged') return { status: 304, headers: { etag: formatEtag(revision) } };
  const headers = httpFoundHeaders(found, nowMs);
  // Download tools ask with HEAD whether they can resume. A GET does not pay for the header.
  if (request.isHead) return { status: 200, headers: { ...headers, 'accept-ranges': 'bytes' } };
  const length = wholeLength ?? value.length;
  const range = selectRange(request.range, length, revision);
  if (!range) return { status: 200, headers, body: value };
  const body = wholeLength === undefined ? value.subarray(range.from, range.to) : value;
  return {
    status: body.length === 0 ? 416 : 206,
    headers: { ...headers, 'content-length': body.length, 'content-range': formatContentRange(range, length) },
    body,
  };
}
