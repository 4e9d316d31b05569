/** The gRPC status codes that the transport and its users need (gRPC over HTTP/2, numbers of `status.proto`). */
export const Status = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;

/**
 * Why the server itself rejects or ends a call. More detailed than the status:
 * - `no-method`: the method does not exist
 * - `bad-request`: the encoding, the `grpc-timeout` or the body is invalid
 * - `too-large`, `metadata-too-large`: a message or the metadata exceeds the limit
 * - `too-late`: the deadline passed before the handler was called
 * - `unfinished`: the deadline passed while the handler was running
 * - `no-room`: the client sent nothing for some time, and others need the memory
 * - `handler-failed`: the handler threw an exception, or its response cannot be encoded
 */
export type Fault =
  | 'no-method'
  | 'bad-request'
  | 'too-large'
  | 'metadata-too-large'
  | 'too-late'
  | 'unfinished'
  | 'no-room'
  | 'handler-failed';

/** The error that a call ends with. Compatible with the errors that grpc-js handlers return. */
export interface StatusError {
  /** The reason, if the server itself ended the call. */
  readonly fault?: Fault;
  readonly code?: number;
  readonly details?: string;
  readonly message?: string;
  /** Additional trailers. */
  readonly metadata?: { getMap(): Readonly<Record<string, string | Uint8Array>> } | undefined;
}

/** Names that the transport uses, which are dropped from a handler's trailers. */
const reservedTrailerPattern = /^(grpc-(status|message)$|:|content-type$|te$|connection$|transfer-encoding$)/i;

/** A header value must not begin or end with a space (RFC 9113 §8.2.1). */
const outerSpace = /^ | $/g;

/** Encodes an error as alternating header names and values. Binary values are Base64-encoded. */
export function statusHeaders(error: StatusError): readonly string[] {
  const { code, details, message } = error;
  const headers = ['grpc-status', String(Number.isInteger(code) ? code : Status.unknown)];
  const text = details ?? message ?? '';
  if (text !== '') headers.push('grpc-message', percentEncode(text).replace(outerSpace, '%20'));
  return [...headers, ...metadataHeaders(error)];
}

/** The additional trailers of an error. */
export function metadataHeaders({ metadata }: StatusError): readonly string[] {
  const headers: string[] = [];
  for (const [name, value] of Object.entries(metadata?.getMap() ?? {})) {
    if (reservedTrailerPattern.test(name)) continue;
    headers.push(name.toLowerCase(), encodeMetadataValue(value));
  }
  return headers;
}

/** Restricts text to printable ASCII, and encodes bytes as Base64 without padding. */
function encodeMetadataValue(value: string | Uint8Array): string {
  if (typeof value === 'string') return value.replace(/[^\x20-\x7e]/g, '?').trim();
  return Buffer.from(value)
    .toString('base64')
    .replace(/={1,2}$/, '');
}

/** Longer messages are truncated, because clients limit the size of header lists. */
const maxMessageLength = 4_096;

/**
 * Encodes `grpc-message`: UTF-8, in which `%` and all bytes except printable ASCII are escaped (gRPC over HTTP/2,
 * "Responses").
 */
function percentEncode(text: string): string {
  // Most messages need no escapes. 0x25 is `%`.
  if (text.length <= maxMessageLength && /^[\x20-\x24\x26-\x7e]*$/.test(text)) return text;
  let encoded = '';
  for (const byte of Buffer.from(text.slice(0, maxMessageLength)))
    encoded +=
      byte >= 0x20 && byte <= 0x7e && byte !== 0x25
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  return encoded;
}

/** Decodes `grpc-message`. Invalid escapes are kept, and invalid UTF-8 becomes U+FFFD, so that no message is lost. */
export function percentDecode(encoded: string): string {
  const bytes = encoded.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return Buffer.from(bytes, 'latin1').toString();
}
