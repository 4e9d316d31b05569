import type { FixedHeader } from './header-encoder.js';

/** The header block that ends a stream. */
export interface Trailers {
  readonly fixed: readonly FixedHeader[];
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
  /** Processed bytes that were not yet added to the peer's window again. */
  consumed = 0;
  /** Bytes of the body that are missing according to its content-length. Undefined without one. */
  missingBytes: number | undefined = undefined;
  /** The headers of the request or of the final response have arrived. */
  hasHeaders = false;
  /** The peer has finished its message. */
  isRemoteEnded = false;
  /** The message of this side is complete, but parts of it may be waiting. */
  isLocalEnded = false;
  /** Both sides have finished, or the stream was reset. Nothing more is sent. */
  isClosed = false;
  /** Data that waits for flow control, in order. Undefined if none has ever waited. */
  waiting: Uint8Array[] | undefined = undefined;
  waitingBytes = 0;
  /** Bytes of the body that were sent. */
  sentBytes = 0;
  /** Sent after all waiting data. */
  trailers: Trailers | undefined = undefined;
  /** The next stream in the same slot of the `StreamTable`. */
  next: Stream<Owner> | undefined = undefined;

  constructor(id: number, sendWindow: number, receiveWindow: number) {
    this.id = id;
    this.sendWindow = sendWindow;
    this.receiveWindow = receiveWindow;
  }
}
