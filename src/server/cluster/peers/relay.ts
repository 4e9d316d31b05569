import { ByteReader, ByteWriter, type Clock } from '#base';
import { decodeRelayMessages, encodeRelayMessages, type RelayMessage, RelayTopic } from '#protocol/commands';
import type { RelayLinks, RespStream } from '#redis';
import type { InputGuard } from '../../config/security/input-guard.ts';
import { ForwardFrame } from './forwarder.ts';

/** How long messages wait for a connection, in milliseconds, and how many bytes may wait for each node. */
const maxWaitMs = 5_000;
const maxWaitingBytes = 4_194_304;
/** Queued messages are sent immediately once they reach this size. */
const maxFrameBytes = 1_048_576;
/** The estimated size of a message's framing. */
const messageOverheadBytes = 16;
/** How long `queryAll` waits for all nodes to respond, in milliseconds. */
const broadcastTimeoutMs = 1_000;
/** The timeout for a query to a single node, in milliseconds. */
const singleTimeoutMs = 250;

/** The other members, and how to reach them. */
export interface RelayPeers {
  /** Uses the oldest open connection, so that frames arrive in the order in which they were sent. */
  readonly sendInOrder: (to: number, kind: number, payload: Uint8Array) => 'sent' | 'busy' | 'no-link';
  /** The other members. */
  readonly others: () => readonly number[];
  readonly clock: Clock;
  /** Catches exceptions from message handlers. By default, they propagate, so that a simulation fails. */
  readonly guard?: InputGuard | undefined;
}

/** Sends a frame back to the sender. */
type SendReply = (kind: number, payload: Uint8Array) => boolean;

interface PendingQuery {
  /** The number of responses that have not arrived yet. */
  pendingCount: number;
  readonly responses: (readonly Uint8Array[])[];
  readonly done: () => void;
}

interface QueuedFrame {
  readonly frame: Uint8Array;
  readonly expiresAtMs: number;
}

/**
 * Broadcasts messages to all other nodes, bypassing the log. Messages are delivered in order and at most once. Those
 * from one event loop turn share a frame, and those for a disconnected node are queued briefly. The relay also sends
 * queries to one node or to all nodes, collects their responses, and answers the queries of other nodes.
 */
export class Relay {
  readonly #peers: RelayPeers;
  /** Frames that are waiting for a connection to open. */
  readonly #framesByPeer = new Map<number, QueuedFrame[]>();
  readonly #queries = new Map<number, PendingQuery>();
  /** The messages to broadcast at the end of this event loop turn. */
  #queue: RelayMessage[] = [];
  #queuedBytes = 0;
  #lastQueryId = 0;
  /** Called for each message from another node. */
  onMessage: (message: RelayMessage, from?: number) => void = () => {};
  /** Returns the response to another node's query. */
  onQuery: (parts: readonly Uint8Array[], from?: number) => readonly Uint8Array[] = () => [];
  /** Messages and queries for individual nodes. */
  readonly links: RelayLinks = {
    others: () => this.#peers.others(),
    send: (to, message) => this.#sendFrame(to, encodeRelayMessages([message])) === 'sent',
    query: async (to, parts) => {
      const [response] = await this.#runQuery(parts, singleTimeoutMs, (frame) => {
        this.#sendOrQueue(to, frame);
        return 1;
      });
      return response;
    },
    onChange: () => {},
  };

  /** The ordered pub/sub stream. The relay only makes it available to the Redis server. */
  readonly stream: RespStream | undefined;

  constructor(peers: RelayPeers, stream?: RespStream) {
    this.stream = stream;
    this.#peers = peers;
  }

  /** Queues a message for all other nodes. */
  send(message: RelayMessage): void {
    if (this.#queue.length === 0) setImmediate(() => this.#flush());
    this.#queue.push(message);
    this.#queuedBytes += message.parts.reduce((sum, part) => sum + part.length, messageOverheadBytes);
    if (this.#queuedBytes >= maxFrameBytes) this.#flush();
  }

  /** Queries all reachable nodes, and returns the responses that arrive before the timeout. */
  queryAll(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]> {
    this.#flush();
    const others = this.#peers.others();
    return this.#runQuery(parts, broadcastTimeoutMs, (frame) => {
      let sentCount = 0;
      for (const to of others) if (this.#sendFrame(to, frame) === 'sent') sentCount++;
      return sentCount;
    });
  }

  /** Runs a query. `send` must transmit the frame and return the number of responses to wait for. */
  #runQuery(
    parts: readonly Uint8Array[],
    timeoutMs: number,
    send: (frame: Uint8Array) => number,
  ): ReturnType<Relay['queryAll']> {
    const id = ++this.#lastQueryId;
    const frame = encodeRelayMessages([{ topic: RelayTopic.ask, parts: [encodeVarint(id), ...parts] }]);
    return new Promise((resolve) => {
      const responses: (readonly Uint8Array[])[] = [];
      const cancelTimeout = this.#peers.clock.after(timeoutMs, () => done());
      const done = (): void => {
        cancelTimeout();
        this.#queries.delete(id);
        resolve(responses);
      };
      const pendingCount = send(frame);
      if (pendingCount === 0) done();
      else this.#queries.set(id, { pendingCount, responses, done });
    });
  }

  /**
   * Handles a frame from another node. Throws a `BytesError` if it cannot be decoded. With a guard, a message
   * whose handler throws is skipped.
   */
  receive(payload: Uint8Array, respond: SendReply, from?: number): void {
    const { guard } = this.#peers;
    for (const message of decodeRelayMessages(payload)) {
      if (guard) guard.run('peer message', () => this.#receiveOne(message, respond, from));
      else this.#receiveOne(message, respond, from);
    }
  }

  #receiveOne(message: RelayMessage, respond: SendReply, from: number | undefined): void {
    // The first part of a query or a response is the query's ID.
    const [id, ...parts] = message.parts;
    if (message.topic === RelayTopic.ask && id) {
      const reply = { topic: RelayTopic.answer, parts: [id, ...this.onQuery(parts, from)] };
      respond(ForwardFrame.relay, encodeRelayMessages([reply]));
    } else if (message.topic === RelayTopic.answer && id) this.#onResponse(new ByteReader(id).varint(), parts);
    else this.onMessage(message, from);
  }

  /** Sends the frames that were queued for a node. Call this when a connection to it opens. */
  linkUp(id: number): void {
    // Notify the listener first, so that its messages arrive before any queued query.
    this.links.onChange(id, true);
    const queuedFrames = this.#framesByPeer.get(id);
    if (!queuedFrames) return;
    this.#framesByPeer.delete(id);
    const nowMs = this.#peers.clock.monotonicMs();
    for (const { frame, expiresAtMs } of queuedFrames) if (expiresAtMs > nowMs) this.#sendFrame(id, frame);
  }

  #onResponse(id: number, parts: readonly Uint8Array[]): void {
    const query = this.#queries.get(id);
    if (!query) return;
    // Copy the parts, because the frame's buffer is reused.
    query.responses.push(parts.map((part) => new Uint8Array(part)));
    if (--query.pendingCount === 0) query.done();
  }

  #flush(): void {
    if (this.#queue.length === 0) return;
    const messages = this.#queue;
    this.#queue = [];
    this.#queuedBytes = 0;
    const others = this.#peers.others();
    for (const id of this.#framesByPeer.keys()) if (!others.includes(id)) this.#framesByPeer.delete(id);
    if (others.length === 0) return;
    const frame = encodeRelayMessages(messages);
    for (const id of others) this.#sendOrQueue(id, frame);
  }

  /**
   * Sends a frame, or queues it if the node is disconnected or earlier frames are still queued. The frame is dropped if
   * the connection is busy or the queue is full.
   */
  #sendOrQueue(id: number, frame: Uint8Array): void {
    if (this.#framesByPeer.has(id) || this.#sendFrame(id, frame) === 'no-link') this.#queueUntilConnected(id, frame);
  }

  #sendFrame(to: number, frame: Uint8Array): 'sent' | 'busy' | 'no-link' {
    return this.#peers.sendInOrder(to, ForwardFrame.relay, frame);
  }

  #queueUntilConnected(id: number, frame: Uint8Array): void {
    const nowMs = this.#peers.clock.monotonicMs();
    const queuedFrames = (this.#framesByPeer.get(id) ?? []).filter(({ expiresAtMs }) => expiresAtMs > nowMs);
    const bytes = queuedFrames.reduce((sum, queued) => sum + queued.frame.length, frame.length);
    if (bytes <= maxWaitingBytes) queuedFrames.push({ frame, expiresAtMs: nowMs + maxWaitMs });
    this.#framesByPeer.set(id, queuedFrames);
    // Send an empty frame to trigger another dial, in case the previous attempt failed.
    if (queuedFrames.length > 1) this.#peers.sendInOrder(id, ForwardFrame.relay, encodeRelayMessages([]));
  }
}

function encodeVarint(value: number): Uint8Array {
  return new ByteWriter(8).varint(value).copy();
}
