import { assert, type Random, SeededRandom } from '#base';
import type { Message, NodeId } from '../core/message.ts';
import { decodeMessages, encodeMessages } from '../wire/codec.ts';
import {
  decodeSnapshotAck,
  decodeSnapshotPiece,
  encodeSnapshotAck,
  encodeSnapshotPiece,
  type SnapshotAck,
  type SnapshotPiece,
} from '../wire/snapshot-frame.ts';
import type { Transport, TransportHandler } from '../wire/transport.ts';

export interface MemoryNetworkOptions {
  /** Probability that a message gets lost, from 0 to 1. Can be changed later. Default 0. */
  readonly loss?: number;
  /** Selects the lost messages. Default: seed 1. */
  readonly random?: Random;
  /** Schedules a delivery. Must keep the order of the calls. Default `setImmediate`. A simulation passes its own. */
  readonly defer?: (run: () => void) => void;
}

/**
 * Connects nodes of one process, for tests. All messages are encoded and decoded. Links can be cut or lose messages.
 *
 * ```ts
 * const network = new MemoryNetwork();
 * const node = new RaftNode({ id: 1, transport: network.transport(1), … });
 * network.cut(1, 2); // neither node hears the other
 * network.heal();
 * ```
 */
export class MemoryNetwork {
  /** Probability that a message gets lost, from 0 to 1. */
  loss: number;
  /** Called before each delivery. Return false to drop the message. */
  filter: ((from: NodeId, to: NodeId, message: Message | SnapshotPiece | SnapshotAck) => boolean) | undefined;
  readonly #random: Random;
  readonly #defer: (run: () => void) => void;
  readonly #handlers = new Map<NodeId, TransportHandler>();
  /** The directions in which messages are dropped, as `from>to`. */
  readonly #cuts = new Set<string>();

  constructor(options: MemoryNetworkOptions = {}) {
    this.loss = options.loss ?? 0;
    this.#random = options.random ?? new SeededRandom(1);
    this.#defer = options.defer ?? ((run) => setImmediate(run));
  }

  /** The transport of node `id`. */
  transport(id: NodeId): Transport {
    return {
      start: (handler) => {
        assert(!this.#handlers.has(id), `node ${id} is already on the network`);
        this.#handlers.set(id, handler);
        for (const other of this.#handlers.keys()) if (other !== id) this.#reportConnected(id, other);
      },
      send: (to, messages) => this.#sendMessages(id, to, messages),
      sendAtOnce: (message) => this.#sendMessages(id, message.to, [message]),
      sendSnapshotPiece: (to, piece) =>
        this.#deliver(id, to, encodeSnapshotPiece(piece), (handler, bytes) => {
          const decoded = decodeSnapshotPiece(bytes);
          if (this.filter?.(id, to, decoded) !== false) handler.onSnapshotPiece(id, decoded);
        }),
      sendSnapshotAck: (to, ack) =>
        this.#deliver(id, to, encodeSnapshotAck(ack), (handler, bytes) => {
          const decoded = decodeSnapshotAck(bytes);
          if (this.filter?.(id, to, decoded) !== false) handler.onSnapshotAck(id, decoded);
        }),
      stop: async () => {
        this.#handlers.delete(id);
        for (const other of this.#handlers.keys()) this.#reportDisconnected(id, other);
      },
    };
  }

  /** Cuts the link between two nodes in both directions. Their transports report the disconnection. */
  cut(a: NodeId, b: NodeId): void {
    this.cutOneWay(a, b);
    this.cutOneWay(b, a);
    this.#reportDisconnected(a, b);
  }

  /** Drops all messages from `from` to `to`. */
  cutOneWay(from: NodeId, to: NodeId): void {
    this.#cuts.add(`${from}>${to}`);
  }

  /** Cuts the links between a node and all other current nodes. */
  isolate(id: NodeId): void {
    for (const other of this.#handlers.keys()) if (other !== id) this.cut(id, other);
  }

  /** Restores all links. */
  heal(): void {
    this.#cuts.clear();
    for (const a of this.#handlers.keys())
      for (const b of this.#handlers.keys()) if (a < b) this.#reportConnected(a, b);
  }

  #reportConnected(a: NodeId, b: NodeId): void {
    this.#defer(() => {
      this.#handlers.get(a)?.onConnect(b);
      this.#handlers.get(b)?.onConnect(a);
    });
  }

  #reportDisconnected(a: NodeId, b: NodeId): void {
    this.#defer(() => {
      this.#handlers.get(a)?.onUnreachable(b);
      this.#handlers.get(b)?.onUnreachable(a);
    });
  }

  #sendMessages(from: NodeId, to: NodeId, messages: readonly Message[]): void {
    const wasSent = this.#deliver(from, to, encodeMessages(messages), (handler, bytes) => {
      const allowedMessages = decodeMessages(bytes).filter((message) => this.filter?.(from, to, message) !== false);
      if (allowedMessages.length > 0) handler.onMessages(from, allowedMessages);
    });
    if (!wasSent) this.#handlers.get(from)?.onUnreachable(to);
  }

  /** Schedules a delivery. Returns false if `to` is unreachable. Random loss is silent, so it still returns true. */
  #deliver(
    from: NodeId,
    to: NodeId,
    bytes: Uint8Array,
    receive: (handler: TransportHandler, bytes: Uint8Array) => void,
  ): boolean {
    if (!this.#handlers.has(to) || this.#cuts.has(`${from}>${to}`)) return false;
    if (this.loss > 0 && this.#random.next() < this.loss) return true;
    this.#defer(() => {
      const handler = this.#handlers.get(to);
      if (handler !== undefined && !this.#cuts.has(`${from}>${to}`)) receive(handler, bytes);
    });
    return true;
  }
}
