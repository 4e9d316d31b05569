import type { HeaderList } from './header-decoder.js';
import type { Stream } from './stream.js';

export interface ConnectionLimits {
  /** Maximum number of open streams. Further ones are refused (RFC 9113 §5.1.2). Default 1,000. */
  readonly maxStreams: number;
  /** Maximum size of an encoded header block, and of the decoded header list. Default 65,536 each. */
  readonly maxBlockBytes: number;
  readonly maxListBytes: number;
  /** Bytes that the peer may send on one stream before this side has processed them. Default 1 MiB. */
  readonly streamWindow: number;
  /** Bytes in transit on all streams together. Received bytes are released at once. Default 4 MiB. */
  readonly connectionWindow: number;
}

export const defaultConnectionLimits: ConnectionLimits = {
  maxStreams: 1_000,
  maxBlockBytes: 65_536,
  maxListBytes: 65_536,
  streamWindow: 1_048_576,
  connectionWindow: 4_194_304,
};

/** Callbacks of both sides of a connection. The passed bytes are views of the input, or copies. */
export interface StreamEvents<Owner> {
  /** A part of the body: `bytes` from `start` to `end`. */
  data(stream: Stream<Owner>, bytes: Uint8Array, start: number, end: number, isEnd: boolean): void;
  /** The stream is closed: the peer has reset it, or has violated the protocol on it, which `fault` describes. */
  reset(stream: Stream<Owner>, code: number, fault?: string): void;
  /** All waiting data of this stream was sent. */
  drained(stream: Stream<Owner>): void;
  /** There is new output. */
  output(): void;
  /** A malformed message was reset, for the reason `fault`. */
  malformed?(fault: string): void;
}

/** Callbacks of the server side. */
export interface ConnectionEvents<Owner> extends StreamEvents<Owner> {
  /** A request has started. `isEnd` is true if it has no body. A header list above the limit is `tooLong`. */
  headers(stream: Stream<Owner>, headers: HeaderList, isEnd: boolean): void;
}

/** Callbacks of the client side. A stream that a GOAWAY excludes is reported as reset with REFUSED_STREAM. */
export interface ClientEvents<Owner> extends StreamEvents<Owner> {
  /** The final response has started. `isEnd` is true if it has no body. */
  response(stream: Stream<Owner>, status: number, headers: HeaderList, isEnd: boolean): void;
  /** The response has ended with a second header block. */
  trailers(stream: Stream<Owner>, headers: HeaderList): void;
  /** The server accepts no new streams. `reason` is its debug data. */
  goAway(code: number, reason: string): void;
}
