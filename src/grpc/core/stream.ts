import type { FixedHeader } from './header-encoder.ts';

/** The header block that ends a stream. */
export interface Trailers {
  readonly fixed: readonly FixedHeader[];
  /** Further headers, as alternating names and values. */
  readonly others: readonly string[];
}

/** Ends a stream without a header block. */
export const noTrailers: Trailers = { fixed: [], others: [] };

/** A request and its response (RFC 9113 §5). `Owner` is the object that processes the stream. */
export class Stream<Owner> {
  readonly id: number;
  owner: Owner | undefined = undefined;
  /** Flow control windows in both directions. They can be negative after a setting has reduced them. */
  sendWindow: number;
  receiveWindow: number;
  /** Number of processed bytes that have not yet been returned to the peer's window. */
  consumed = 0;
  /** Number of body bytes still expected, or undefined if there is no content-length. */
  missingBytes: number | undefined = undefined;
  /** Whether the request headers, or the final response headers, have arrived. */
  hasHeaders = false;
  /** Whether the peer has finished sending. */
  isRemoteEnded = false;
  /** Whether this side has ended its message. Some of it may still be queued. */
  isLocalEnded = false;
  /** Whether both sides have finished, or the stream was reset. Nothing more is sent. */
  isClosed = false;
  /** Data queued because of flow control, oldest first. Allocated on first use. */
  waiting: Uint8Array[] | undefined = undefined;
  waitingBytes = 0;
  /** Number of body bytes sent so far. */
  sentBytes = 0;
  /** The trailers to send after the queued data. */
  trailers: Trailers | undefined = undefined;
  /** The next stream in the same slot of the `StreamTable`. */
  next: Stream<Owner> | undefined = undefined;

  constructor(id: number, sendWindow: number, receiveWindow: number) {
    this.id = id;
    this.sendWindow = sendWindow;
    this.receiveWindow = receiveWindow;
  }
}
