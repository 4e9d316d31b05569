import type { HeaderList } from './header-decoder.ts';
import type { Stream } from './stream.ts';

export interface ConnectionLimits {
  /** Maximum number of open streams. Further ones are refused (RFC 9113 §5.1.2). Default 1,000. */
  readonly maxStreams: number;
  /** Maximum size of an encoded header block, and of the decoded header list. Default 65,536 each. */
  readonly maxBlockBytes: number;
  readonly maxListBytes: number;
  /** Bytes that the peer may send on one stream before this side has processed them. Default 1 MiB. */
  readonly streamWindow: number;
  /** Maximum bytes in flight across all streams. Received bytes are released immediately. Default 4 MiB. */
  readonly connectionWindow: number;
}

export const defaultConnectionLimits: ConnectionLimits = {
  maxStreams: 1_000,
  maxBlockBytes: 65_536,
  maxListBytes: 65_536,
  streamWindow: 1_048_576,
  connectionWindow: 4_194_304,
};

/** Callbacks shared by clients and servers. The bytes passed to them may be views of the input. */
export interface StreamEvents<Owner> {
  /** Called with part of the body: `bytes` from `start` to `end`. */
  data(stream: Stream<Owner>, bytes: Uint8Array, start: number, end: number, isEnd: boolean): void;
  /** Called when a stream is reset. `fault` describes the peer's protocol violation, if that was the cause. */
  reset(stream: Stream<Owner>, code: number, fault?: string): void;
  /** Called when all of a stream's queued data has been sent. */
  drained(stream: Stream<Owner>): void;
  /** Called when new output is available from `takeOutput`. */
  output(): void;
  /** Called when a malformed message causes a stream reset. `fault` is the reason. */
  malformed?(fault: string): void;
}

/** Server-side callbacks. */
export interface ConnectionEvents<Owner> extends StreamEvents<Owner> {
  /**
   * Called when a request starts. `isEnd` is true if it has no body. If the header list exceeds its size limit,
   * `headers` is the sentinel `tooLong` from `header-decoder.ts`.
   */
  headers(stream: Stream<Owner>, headers: HeaderList, isEnd: boolean): void;
}

/** Client-side callbacks. A stream that a GOAWAY excludes is reported as reset with REFUSED_STREAM. */
export interface ClientEvents<Owner> extends StreamEvents<Owner> {
  /** Called when the final response starts. `isEnd` is true if it has no body. */
  response(stream: Stream<Owner>, status: number, headers: HeaderList, isEnd: boolean): void;
  /** Called when the response ends with trailers. */
  trailers(stream: Stream<Owner>, headers: HeaderList): void;
  /** Called when the server stops accepting new streams. `reason` is the GOAWAY's debug data. */
  goAway(code: number, reason: string): void;
}
