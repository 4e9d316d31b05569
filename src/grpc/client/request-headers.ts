import type { FixedHeader } from '../core/header-encoder.ts';

/**
 * The headers shared by all calls to one method on one server. Create them once and reuse them, so that HPACK can
 * encode each header in a single byte.
 */
export type RequestHeaders = readonly FixedHeader[];

const post = { name: ':method', value: 'POST' };
const http = { name: ':scheme', value: 'http' };
const https = { name: ':scheme', value: 'https' };
const grpcHeaders = [
  { name: 'content-type', value: 'application/grpc' },
  { name: 'te', value: 'trailers' },
  { name: 'grpc-accept-encoding', value: 'identity' },
];

/**
 * Returns a function that creates the headers of a method (gRPC over HTTP/2, "Requests"). The names of metadata must be
 * in lower case, and the values in printable ASCII.
 */
export function requestHeaders(
  authority: string,
  isSecure: boolean,
): (path: string, metadata?: readonly FixedHeader[]) => RequestHeaders {
  const target = [post, isSecure ? https : http, { name: ':authority', value: authority }];
  return (path, metadata = []) => [...target, { name: ':path', value: path }, ...grpcHeaders, ...metadata];
}
