import type { Message, NodeId } from '../core/message.ts';
import type { SnapshotAck, SnapshotPiece } from './snapshot-frame.ts';

/**
 * Sends messages to other nodes. Sending never blocks, and messages may be lost, because Raft retries as needed.
 * Messages on the same connection arrive in order. The sender ID passed to a handler must be authenticated, not taken
 * from the message.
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
   * Sends a message synchronously, ahead of any queued messages, if there is a connection. Required for
   * `RaftNode.announceBusy` to work.
   */
  sendAtOnce?(message: Message): void;
  /**
   * Queues the frame, or returns false if the queue is full. The caller tries again after `onConnect`, a later
   * acknowledgement or a tick.
   */
  sendSnapshotPiece(to: NodeId, piece: SnapshotPiece): boolean;
  /** Queues the frame, or returns false if the queue is full. */
  sendSnapshotAck(to: NodeId, ack: SnapshotAck): boolean;
  /**
   * Whether the process of node `id` appears to have exited, because it closed its connections or refuses new ones. A
   * node that is merely silent may be paused. A leader keeps no extra in-memory log for a node that has exited.
   */
  hasExited?(id: NodeId): boolean;
  /** Closes all connections. Delivers no messages afterwards. */
  stop(): Promise<void>;
}

/** Callbacks from a transport to its node. */
export interface TransportHandler {
  /** Delivers messages. The node may retain the entries and their data. */
  onMessages(from: NodeId, messages: readonly Message[]): void;
  /** Delivers a snapshot piece. The node may retain its `data`. */
  onSnapshotPiece(from: NodeId, piece: SnapshotPiece): void;
  onSnapshotAck(from: NodeId, ack: SnapshotAck): void;
  /** Called when a connection to node `id` is established. */
  onConnect(id: NodeId): void;
  /** Called when messages to node `id` are dropped, or its connection closes. */
  onUnreachable(id: NodeId): void;
  /** Called while a slow transfer to or from node `id` is making progress but delaying other messages. */
  onProgress?(id: NodeId): void;
}
