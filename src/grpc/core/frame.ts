/** Frame types (RFC 9113 §6). */
export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  resetStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

/** Some flags have the same value but belong to different frame types. */
export const Flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const;

/** Setting identifiers (RFC 9113 §6.5.2). */
export const Setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const frameHeaderBytes = 9;

/** The default maximum size of a frame's payload, which is also the largest that we accept (RFC 9113 §6.5.2). */
export const defaultFrameBytes = 16_384;
/** The initial size of a flow control window. */
export const defaultWindow = 65_535;
/** The maximum size of a flow control window. */
export const maxWindow: number = 2 ** 31 - 1;
/** The default size of the HPACK dynamic table. */
export const defaultTableBytes = 4_096;

/** The highest stream id. The bit above it is reserved (RFC 9113 §4.1). */
export const maxStreamId: number = 2 ** 31 - 1;

/** Reads an unsigned big-endian 32-bit integer. */
export function u32(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

/** The bytes that a client must send first (RFC 9113 §3.4). */
export const clientPreface: Uint8Array = Uint8Array.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', (char) =>
  char.charCodeAt(0),
);
