import type { Duplex } from 'node:stream';
import { assert } from '#base';
import type { Message, NodeId } from '../core/message.ts';
import { PeerConnection, type PeerConnectionOptions } from '../net/peer-connection.ts';
import type { SnapshotAck, SnapshotPiece } from '../wire/snapshot-frame.ts';
import type { Transport, TransportHandler } from '../wire/transport.ts';

export interface StreamTransportOptions extends PeerConnectionOptions {
  /** Receives the frames of kind 64 to 255. `payload` is valid only during the call. Default: they are dropped. */
  readonly onApplicationFrame?: (from: NodeId, kind: number, payload: Uint8Array) => void;
  /**
   * Called when a connection has closed. `isLast` is true if there is no other connection to this node. Use it to
   * reconnect.
   */
  readonly onDisconnect?: (id: NodeId, error: Error | undefined, isLast: boolean) => void;
}

/**
 * A transport over connections that the application creates. It dials or accepts them, checks the identity of the peer,
 * and passes the stream to `attach`. If two nodes dial each other at the same time, they have two connections. Messages
 * are read from both and sent on the newer one. When that closes, the older one is used again.
 */
export class StreamTransport implements Transport {
  readonly #options: StreamTransportOptions;
  readonly #peers = new Map<NodeId, PeerConnection[]>();
  #handler: TransportHandler | undefined;
  #isStopped = false;

  constructor(options: StreamTransportOptions = {}) {
    this.#options = options;
  }

  start(handler: TransportHandler): void {
    assert(this.#handler === undefined, 'a transport can be started only once');
    this.#handler = handler;
    for (const id of this.#peers.keys()) handler.onConnect(id);
  }

  /** Adds a stream as a connection to node `id`. The caller must have authenticated the peer. */
  attach(id: NodeId, stream: Duplex): PeerConnection {
    const connection = new PeerConnection(
      stream,
      {
        onMessages: (messages) => this.#handler?.onMessages(id, messages),
        onSnapshotPiece: (piece) => this.#handler?.onSnapshotPiece(id, piece),
        onSnapshotAck: (ack) => this.#handler?.onSnapshotAck(id, ack),
        onApplicationFrame: (kind, payload) => this.#options.onApplicationFrame?.(id, kind, payload),
        onProgress: () => this.#handler?.onProgress?.(id),
        onDropped: () => this.#handler?.onUnreachable(id),
        onClose: (error) => this.#detach(id, connection, error),
      },
      this.#options,
    );
    if (this.#isStopped) {
      connection.destroy();
      return connection;
    }
    const connections = this.#peers.get(id);
    if (connections === undefined) this.#peers.set(id, [connection]);
    else connections.push(connection);
    this.#handler?.onConnect(id);
    return connection;
  }

  /** The connection on which messages are sent, or undefined. */
  connection(id: NodeId): PeerConnection | undefined {
    return this.#peers.get(id)?.findLast((connection) => connection.isOpen);
  }

  /** Returns the IDs of the connected nodes. */
  connected(): NodeId[] {
    return [...this.#peers.keys()].filter((id) => this.connection(id) !== undefined);
  }

  /** Closes all connections to a node, for example after its removal. */
  disconnect(id: NodeId): void {
    for (const connection of this.#peers.get(id) ?? []) connection.close();
  }

  send(to: NodeId, messages: readonly Message[]): void {
    const connection = this.connection(to);
    if (connection === undefined) this.#handler?.onUnreachable(to);
    else connection.send(messages);
  }

  sendAtOnce(message: Message): void {
    this.connection(message.to)?.sendAtOnce(message);
  }

  sendSnapshotPiece(to: NodeId, piece: SnapshotPiece): boolean {
    return this.connection(to)?.sendSnapshotPiece(piece) ?? false;
  }

  sendSnapshotAck(to: NodeId, ack: SnapshotAck): boolean {
    return this.connection(to)?.sendSnapshotAck(ack) ?? false;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#handler = undefined;
    for (const connections of this.#peers.values()) for (const connection of connections) connection.destroy();
    this.#peers.clear();
  }

  #detach(id: NodeId, connection: PeerConnection, error: Error | undefined): void {
    const otherConnections = (this.#peers.get(id) ?? []).filter((other) => other !== connection);
    if (otherConnections.length === 0) this.#peers.delete(id);
    else this.#peers.set(id, otherConnections);
    if (this.#isStopped) return;
    if (otherConnections.length === 0) this.#handler?.onUnreachable(id);
    this.#options.onDisconnect?.(id, error, otherConnections.length === 0);
  }
}
