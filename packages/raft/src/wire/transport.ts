import type { Message, NodeId } from '../core/message.js';
import type { SnapshotAck, SnapshotPiece } from './snapshot-frame.js';

/**
 * Sends messages to other nodes. No method waits, and messages can be lost: Raft repeats them if necessary. While a
 * connection exists, messages to one node arrive in order.
 *
 * The sender id that a handler receives must be authenticated, not taken from the message.
 */
export interface Transport {
  /** Called once, before anything is sent. */
  start(handler: TransportHandler): void;
  /**
   * Sends all messages of one turn of the event loop. Drops them if there is no connection or its queue is full. The
   * caller can reuse the array afterwards.
   */
  send(to: NodeId, messages: readonly Message[]): void;
  /**
   * Sends a message before this call returns, ahead of those that wait, if there is a connection. Without this method,
   * long work cannot be announced: see `RaftNode.announceBusy`.
   */
  sendAtOnce?(message: Message): void;
  /**
   * Queues the frame, or returns false if the queue is full. The caller tries again after `onConnect`, a later
   * acknowledgement or a tick.
   */
  sendSnapshotPiece(to: NodeId, piece: SnapshotPiece): boolean;
  /** Queues the frame, or returns false if the queue is full. */
  sendSnapshotAck(to: NodeId, ack: SnapshotAck): boolean;
  /** Closes all connections. Delivers no messages afterwards. */
  stop(): Promise<void>;
}

/** Callbacks from a transport to its node. */
export interface TransportHandler {
  /** The node can keep the entries and their data. */
  onMessages(from: NodeId, messages: readonly Message[]): void;
  /** The node can keep the `data` of the piece. */
  onSnapshotPiece(from: NodeId, piece: SnapshotPiece): void;
  onSnapshotAck(from: NodeId, ack: SnapshotAck): void;
  /** There is a new connection to the node `id`. */
  onConnect(id: NodeId): void;
  /** Messages to the node `id` were dropped, or its connection is closed. */
  onUnreachable(id: NodeId): void;
  /** A slow transfer to or from the node `id` makes progress, and delays its messages. */
  onProgress?(id: NodeId): void;
}
