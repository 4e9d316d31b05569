import { ByteReader, ByteWriter, type Caller, type Clock, pause } from '#base';
import type { TaskLink as RedisTaskLink, SendResults } from '#redis';
import { ForwardFrame, type FrameSender } from './forwarder.ts';

/*
 * Large results are sent in pieces, so that Raft messages can be interleaved with them:
 *
 *   piece   id:varint | index:varint | isLast:u8 | results:bytes
 */

const pieceBytes = 1_048_576;
/** An upper bound for the fields that precede a piece's bytes. */
const pieceHeaderBytes = 32;
/** Delay before each piece, in milliseconds. */
const pieceDelayMs = 2;
/** While the connection is full, the delay doubles up to this limit. */
const maxPieceDelayMs = 100;
/** A connection that delivers nothing for this long is closed. */
const maxTransitMs = 5_000;

export interface TaskLinkContext {
  readonly sender: FrameSender;
  readonly log: { readonly id: number; leader(): number; readonly leaderTerm: number };
  /** Resolves when a task that has waited since `sinceMs` should try again. Rejects when it has waited too long. */
  readonly waitForLeader: (sinceMs: number, caller?: Caller) => Promise<void>;
  /** Whether tasks should keep waiting after the request timeout. */
  readonly keepsWaiting?: () => boolean | undefined;
  readonly clock: Clock;
}

/** Sends a frame back on the same connection. Returns false if the connection is full or has ended. */
type SendReply = (kind: number, payload: Uint8Array) => boolean;

/**
 * Transports leader tasks and their results between nodes, without interpreting them. A leader task, such as a script,
 * runs on the leader because it reads before it writes.
 */
export class TaskLink implements RedisTaskLink {
  readonly #context: TaskLinkContext;
  /** The pieces of partially received results, keyed by ID. */
  readonly #pieces = new Map<number, Uint8Array[]>();
  /**
   * A unique object for each node that has sent tasks. It is deleted when a connection to that node closes, so a
   * transfer can detect the disconnect even if the node has reconnected since.
   */
  readonly #connectionTokens = new Map<number, object>();
  #lastResultId = 0;
  #lastSentAtMs = Number.NEGATIVE_INFINITY;
  readonly waitForLeader: (sinceMs: number, caller?: Caller) => Promise<void>;
  /** Called on the leader with another node's tasks. */
  onRequest: (payload: Uint8Array, reply: SendResults, from: number) => void = () => {};
  /** Called with the leader's complete results. */
  onResults: (payload: Uint8Array) => void = () => {};
  /** Called with the receipt that a task attached to a log entry, when that entry is applied. */
  onReceipt: (content: Uint8Array) => void = () => {};
  /** Called when the leader changes or its connection closes, so pending results may never arrive. */
  onBreak: () => void = () => {};
  /** Called when a connection to the node `id` closes. */
  onLeave: (id: number) => void = () => {};
  /** Called when this node has missed receipts, so `onReceipt` will never be called for them. */
  onGap: () => void = () => {};

  constructor(context: TaskLinkContext) {
    this.#context = context;
    this.waitForLeader = context.waitForLeader;
  }

  keepsWaiting(): boolean | undefined {
    return this.#context.keepsWaiting?.();
  }

  /** The number of nodes for which this link keeps state. */
  get trackedNodes(): number {
    return this.#connectionTokens.size;
  }

  /** Whether a request may still be on its way to the leader. */
  get hasSentRecently(): boolean {
    return this.#context.clock.monotonicMs() - this.#lastSentAtMs < maxTransitMs;
  }

  get term(): number {
    return this.#context.log.leaderTerm;
  }

  get leader(): RedisTaskLink['leader'] {
    const { log } = this.#context;
    const leader = log.leader();
    if (leader === 0) return 'none';
    return leader === log.id ? 'self' : 'other';
  }

  /** Sends tasks to the leader. Returns false if no other node is the leader, or if the frame could not be sent. */
  send(request: Uint8Array): boolean {
    const { sender, log } = this.#context;
    const leader = log.leader();
    if (leader === 0 || leader === log.id) return false;
    this.#lastSentAtMs = this.#context.clock.monotonicMs();
    return sender.sendFrame(leader, ForwardFrame.taskRequest, request) === 'sent';
  }

  /** Passes on the receipt that a task attached to an applied log entry. Undefined means that receipts were missed. */
  handleReceipt(content: Uint8Array | undefined): void {
    if (content) this.onReceipt(content);
    else this.onGap();
  }

  /** Handles a request from another node. */
  receive(from: number, payload: Uint8Array, reply: SendReply): void {
    const token = this.#connectionTokens.get(from) ?? {};
    this.#connectionTokens.set(from, token);
    const send: SendResults = (results) => {
      if (results.length <= pieceBytes && reply(ForwardFrame.taskResults, results)) return undefined;
      return this.#sendPieces(results, reply, () => this.#connectionTokens.get(from) !== token);
    };
    this.onRequest(payload, send, from);
  }

  /** Handles one piece of a large result. Throws a `BytesError` if it is malformed. */
  receivePiece(from: number, payload: Uint8Array): void {
    if (from !== this.#context.log.leader()) return;
    const reader = new ByteReader(payload);
    const id = reader.varint();
    const index = reader.varint();
    const isLast = reader.u8() === 1;
    const pieces = this.#pieces.get(id) ?? [];
    // Ignore the piece if its predecessors were discarded after a leader change.
    if (index !== pieces.length) return;
    // Copy the piece, because the frame's buffer is reused.
    pieces.push(new Uint8Array(reader.bytes()));
    this.#pieces.set(id, pieces);
    if (!isLast) return;
    this.#pieces.delete(id);
    this.onResults(Buffer.concat(pieces));
  }

  /** Call this when the connection to a node ends. */
  linkDown(id: number): void {
    this.#connectionTokens.delete(id);
    this.onLeave(id);
    // Losing the leader's connection loses pending results, just as a leader change does.
    if (id === this.#context.log.leader()) this.onLeaderChange();
  }

  /** Call this on every leader change. */
  onLeaderChange(): void {
    this.#pieces.clear();
    this.onBreak();
  }

  /**
   * Sends results in pieces. A piece that cannot be sent is retried until the connection closes, because the requesting
   * node keeps waiting for the results while the connection is open.
   */
  async #sendPieces(results: Uint8Array, reply: SendReply, isBroken: () => boolean): Promise<void> {
    const { clock } = this.#context;
    const id = ++this.#lastResultId;
    for (let at = 0; at < results.length; at += pieceBytes) {
      const bytes = results.subarray(at, at + pieceBytes);
      const isLast = at + pieceBytes >= results.length;
      const writer = new ByteWriter(bytes.length + pieceHeaderBytes).varint(id).varint(at / pieceBytes);
      const piece = writer.u8(Number(isLast)).bytes(bytes).finish();
      let waitMs = pieceDelayMs;
      for (;;) {
        await pause(clock, waitMs);
        if (reply(ForwardFrame.taskPiece, piece)) break;
        if (isBroken()) return;
        waitMs = Math.min(2 * waitMs, maxPieceDelayMs);
      }
    }
  }
}
