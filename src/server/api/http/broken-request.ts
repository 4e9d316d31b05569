import type { Duplex } from 'node:stream';
import { endWith } from '#base';
import { allowedMethods } from '#protocol/commands';
import { formatErrorResponse } from './responses.ts';

/** An error from the `node:http` parser. */
export interface ParseError extends Error {
  readonly code?: string;
  /** The bytes that the parser was reading, and how many of them it had parsed. */
  readonly rawPacket?: Buffer;
  readonly bytesParsed?: number;
}

/** Matches a request line with any method: `method SP target SP version` (RFC 9112 §3). */
const requestLinePattern = /(?:^|\n)[!#$%&'*+\-.^_`|~0-9A-Za-z]+ [!-~]+ HTTP\/1\.\d\r?$/;

const longTargetResponse = (maxTargetBytes: number): string =>
  formatErrorResponse(414, 'too-large', `the request target is longer than the limit of ${maxTargetBytes} characters`);

/**
 * Responds to a malformed request and closes the connection. `isInTarget` is true if the previous packet ended inside
 * the request target.
 */
export function refuseBrokenRequest(
  error: ParseError,
  socket: Duplex,
  maxTargetBytes: number,
  isInTarget = false,
): void {
  endWith(socket, responseFor(error, maxTargetBytes, isInTarget));
}

/** Responds with 414 to a request line that is too long, and closes the connection. */
export function refuseLongTarget(socket: Duplex, maxTargetBytes: number): void {
  endWith(socket, longTargetResponse(maxTargetBytes));
}

function responseFor(error: ParseError, maxTargetBytes: number, isInTarget: boolean): string {
  switch (error.code) {
    case 'HPE_HEADER_OVERFLOW':
      return isTargetLong(error, maxTargetBytes, isInTarget)
        ? longTargetResponse(maxTargetBytes)
        : formatErrorResponse(431, 'too-large', 'the request line and headers are too large');
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return formatErrorResponse(408, 'timeout', 'the request did not arrive in time');
    case 'HPE_INVALID_METHOD':
      if (!hasWellFormedRequestLine(error)) break;
      return formatErrorResponse(501, 'method-not-allowed', `unknown HTTP method; use ${allowedMethods}`, {
        allow: allowedMethods,
      });
  }
  return formatErrorResponse(400, 'bad-argument', `this is not a valid HTTP/1.1 request: ${error.message}`);
}

/** Whether the request line is valid except for its method. */
function hasWellFormedRequestLine({ rawPacket, bytesParsed = 0 }: ParseError): boolean {
  if (!rawPacket) return false;
  const lineEnd = rawPacket.indexOf('\n', bytesParsed);
  const lineStart = rawPacket.lastIndexOf('\n', Math.max(0, bytesParsed - 1)) + 1;
  return lineEnd !== -1 && requestLinePattern.test(rawPacket.toString('latin1', lineStart, lineEnd));
}

/**
 * Whether the request target caused the header overflow. `isInTarget` is true if the previous packet ended inside it.
 */
function isTargetLong({ rawPacket }: ParseError, maxTargetBytes: number, isInTarget: boolean): boolean {
  const lineEnd = rawPacket?.indexOf('\n') ?? -1;
  if (lineEnd === -1) return isInTarget;
  return lineEnd > maxTargetBytes && requestLinePattern.test(rawPacket!.toString('latin1', 0, lineEnd));
}
