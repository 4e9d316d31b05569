/*
 * Range and If-Range (RFC 9110 §14.2, §13.1.5). A single range of bytes is served. The RFC lets a server ignore the
 * header, so several ranges, other units and invalid syntax get the whole value.
 */
import { formatEtag } from './condition.ts';

type Header = string | readonly string[] | undefined;

/** The range that a client has asked for. */
export interface RangeRequest {
  /** Undefined if the client wants the last `last` bytes. */
  readonly first: number | undefined;
  /** Infinity for the rest of the value. */
  readonly last: number;
  /** The range applies only to the value with this validator. */
  readonly ifRange: string | undefined;
}

/** The bytes from `from` up to `to`. It is empty if the request cannot be satisfied. */
export interface ByteRange {
  readonly from: number;
  readonly to: number;
}

export function parseRange(range: Header, ifRange: Header): RangeRequest | undefined {
  if (range === undefined) return undefined;
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/i.exec(String(range)) ?? [];
  if (last === '' ? first === '' : Number(last) < Number(first)) return undefined;
  return {
    first: first === '' ? undefined : Number(first),
    last: last === '' ? Number.POSITIVE_INFINITY : Number(last),
    ifRange: ifRange === undefined ? undefined : String(ifRange),
  };
}

/** Returns the bytes to send of a value, or undefined for all of them. A date or a weak ETag never matches. */
export function selectRange(
  request: RangeRequest | undefined,
  length: number,
  revision: number,
): ByteRange | undefined {
  // `Content-Range` cannot describe an empty value, and proxies that fetch slices would turn 416 into an error.
  if (request === undefined || length === 0) return undefined;
  const { first, last, ifRange } = request;
  if (ifRange !== undefined && ifRange !== formatEtag(revision)) return undefined;
  if (first !== undefined) return { from: Math.min(first, length), to: Math.min(last + 1, length) };
  return { from: Math.max(0, length - last), to: length };
}

export function formatContentRange({ from, to }: ByteRange, length: number): string {
  return `bytes ${from === to ? '*' : `${from}-${to - 1}`}/${length}`;
}
