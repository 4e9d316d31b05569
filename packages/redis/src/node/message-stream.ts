/**
 * Delivers opaque batches of pub/sub messages in the same order on all nodes
 * (docs/design/messages.md#the-message-stream).
 */
export interface RespStream {
  /** False in a single-node cluster. True before the node has joined, so that its messages wait. */
  readonly isUsed: boolean;
  /** False from a change of the leader until this node has caught up with the stream of the new leader. */
  readonly isOpen: boolean;
  /** The `RelayLinks` ID of the node that sequences batches. Undefined if that is this node or is unknown. */
  readonly remoteLeader: number | undefined;
  /** The memory for batches that other nodes may still need, in bytes. */
  readonly backlogBytes: number;
  /** A log entry whose tasks publish must have this receipt. A new leader then notices if their messages were lost. */
  readonly receipt: Uint8Array;
  listener: StreamListener;
  /** Asks the leader to append a batch. Wait until the listener receives it, or a failure, before sending another. */
  send(body: Uint8Array): void;
  /** On the leader: adds the messages of the last applied entry that has the `receipt`. */
  sendCommitted(bodies: readonly Uint8Array[]): void;
  /**
   * Resolves once the messages of all applied log entries have arrived, a gap is detected, or the request times out.
   */
  committedDelivered(): Promise<void>;
}

/**
 * Why `RespStream.send` failed:
 * - `retry`: the batch is not in the stream, and should be sent again.
 * - `unsent`: no leader accepted it in time.
 * - `unknown`: it may or may not be in the stream.
 */
export type StreamFailure = 'retry' | 'unsent' | 'unknown';

export interface StreamListener {
  /** On the leader: encodes the numbers of subscribers for a batch. */
  count(body: Uint8Array): Uint8Array;
  /** Called in stream order. `body` may be retained. `ownCounts` has subscriber counts if this node sent the batch. */
  deliver(body: Uint8Array, ownCounts: Uint8Array | undefined): void;
  fail(failure: StreamFailure): void;
  /** Batches may be missing before the next one. */
  gap(): void;
}
