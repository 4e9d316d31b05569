/**
 * Delivers opaque batches of pub/sub messages in the same order on all nodes
 * (docs/design/messages.md#the-message-stream).
 */
export interface RespStream {
  /**
   * Whether messages go through the stream. False in a single-node cluster. True before the node has joined, so that
   * its messages are held until it has.
   */
  readonly isUsed: boolean;
  /** False after a leader change, until this node has caught up with the new leader's stream. */
  readonly isOpen: boolean;
  /** The `RelayLinks` ID of the node that sequences batches. Undefined if that is this node or is unknown. */
  readonly remoteLeader: number | undefined;
  /** The size of the batches that are retained because other nodes may still need them. */
  readonly backlogBytes: number;
  /**
   * A marker that every log entry must carry if its commands publish messages. It lets a new leader detect that those
   * messages were lost.
   */
  readonly receipt: Uint8Array;
  listener: StreamListener;
  /** Asks the leader to append a batch. Wait until the listener receives it, or a failure, before sending another. */
  send(body: Uint8Array): void;
  /** On the leader, appends the messages of its own log entry that carries `receipt` and was just applied. */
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
  /** Called on the leader. Returns the encoded subscriber counts for a batch. */
  count(body: Uint8Array): Uint8Array;
  /** Called in stream order. `body` may be retained. `ownCounts` has subscriber counts if this node sent the batch. */
  deliver(body: Uint8Array, ownCounts: Uint8Array | undefined): void;
  fail(failure: StreamFailure): void;
  /** Called if batches may have been lost since the last delivery. */
  gap(): void;
}
