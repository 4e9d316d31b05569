/** Error codes (RFC 9113 §7). */
export const ErrorCode = {
  noError: 0,
  protocolError: 1,
  internalError: 2,
  flowControlError: 3,
  settingsTimeout: 4,
  streamClosed: 5,
  frameSizeError: 6,
  refusedStream: 7,
  cancel: 8,
  compressionError: 9,
  connectError: 10,
  enhanceYourCalm: 11,
  inadequateSecurity: 12,
  http11Required: 13,
} as const;
export type ErrorCode = (typeof ErrorCode)[keyof typeof ErrorCode];

/** An error that closes the connection: the peer violated the protocol or exceeded a limit. */
export class Http2Error extends Error {
  override readonly name = 'Http2Error';
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Creates the error for a protocol violation that has no more specific code. */
export function protocolError(what: string): Http2Error {
  return new Http2Error(ErrorCode.protocolError, what);
}

/** Creates the error for a frame whose length is invalid for its type. */
export function wrongSize(what: string, length: number): Http2Error {
  return new Http2Error(ErrorCode.frameSizeError, `invalid length for ${what}: ${length} bytes`);
}

export function windowTooLarge(): Http2Error {
  return new Http2Error(ErrorCode.flowControlError, 'the flow control window exceeds 2^31 - 1');
}

/** The name of an error code as in RFC 9113 §7, such as `REFUSED_STREAM`. */
export function errorName(code: number): string {
  const name = Object.entries(ErrorCode).find(([, value]) => value === code)?.[0];
  // Convert from camel case. `http11Required` becomes `HTTP_1_1_REQUIRED`.
  return name?.replace('11', '_1_1').replace(/[A-Z]/g, '_$&').toUpperCase() ?? `error code ${code}`;
}
