import { type Clock, concatBytes } from '@dcache/base';
import type { NodeId, SnapshotMetadata } from '../core/message.js';
import type { StateMachineSnapshot } from '../state-machine.js';
import type { SnapshotAck, SnapshotPiece } from '../wire/snapshot-frame.js';

export interface SnapshotSenderOptions {
  readonly to: NodeId;
  /** A new number for each transfer from this node to `to`. */
  readonly transfer: number;
  readonly term: number;
  readonly requested: boolean;
  readonly metadata: SnapshotMetadata;
  /** The sender closes it when the transfer ends. */
  readonly snapshot: StateMachineSnapshot;
  readonly chunkBytes: number;
  readonly window: number;
  readonly timeoutMs: number;
  /** Unacknowledged pieces are sent again after this time, in milliseconds. */
  readonly resendMs: number;
  readonly clock: Clock;
  readonly defer: (run: () => void) => void;
  readonly send: (piece: SnapshotPiece) => boolean;
  /** Called once. `ok` is true if the receiver has restored the state. */
  readonly onEnd: (ok: boolean, stateBytes: number) => void;
}

/** Time budget for creating pieces in each event loop turn, in milliseconds. */
const sliceMs = 2;

/**
 * Sends one snapshot to one node with a sliding window (Go-back-N). Keeps only the pieces that are not acknowledged, at
 * most `window`. So a broken connection costs at most a window, and the state is read only once. Reads nothing from the
 * state until the receiver has accepted the transfer.
 */
export class SnapshotSender {
  readonly to: NodeId;
  readonly metadata: SnapshotMetadata;
  readonly #options: SnapshotSenderOptions;
  readonly #chunks: Iterator<Uint8Array>;
  /** The rest of the last chunk, for the next pieces. */
  #rest: Uint8Array | undefined;
  /** Invariant: `#unacked[i].sequence === #base + i`. At most `window` pieces. */
  readonly #unacked: SnapshotPiece[] = [];
  #base = 0;
  /** Number of pieces in `#unacked` that were sent on the current connection. */
  #sent = 0;
  #stateBytes = 0;
  #isFullyProduced = false;
  #hasEnded = false;
  #isScheduled = false;
  #heardMs: number;
  #sentMs: number;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
    this.to = options.to;
    this.metadata = options.metadata;
    this.#chunks = options.snapshot.chunks()[Symbol.iterator]();
    this.#heardMs = options.clock.monotonicMs();
    this.#sentMs = this.#heardMs;
    const { transfer, term, requested, metadata } = options;
    this.#unacked.push({ type: 'begin', transfer, sequence: 0, term, requested, metadata });
    this.#schedule();
  }

  /** Whether the snapshot was requested by the receiver rather than by this node's core. */
  get requested(): boolean {
    return this.#options.requested;
  }

  get transfer(): number {
    return this.#options.transfer;
  }

  /** Handles an acknowledgement from the receiver. */
  onAck(ack: SnapshotAck): void {
    if (this.#hasEnded || ack.transfer !== this.#options.transfer) return;
    this.#heardMs = this.#options.clock.monotonicMs();
    switch (ack.status) {
      case 'done':
        this.#end(true);
        return;
      case 'refused':
      case 'unknown':
        this.#end(false);
        return;
      default: {
        // The last piece is sent again until the receiver reports the result.
        const max = this.#unacked.length - (this.#isFullyProduced ? 1 : 0);
        const acknowledged = Math.min(ack.next - this.#base, max);
        if (acknowledged <= 0) return;
        this.#unacked.splice(0, acknowledged);
        this.#base += acknowledged;
        this.#sent = Math.max(0, this.#sent - acknowledged);
        this.#sentMs = this.#heardMs;
        this.#schedule();
      }
    }
  }

  /** Resends unacknowledged pieces after a reconnection, because they may have been lost. */
  onConnect(): void {
    this.#sent = 0;
    this.#schedule();
  }

  /** Sends unacknowledged pieces again, and cancels the transfer after the timeout. */
  tick(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#heardMs >= this.#options.timeoutMs) this.#end(false);
    if (nowMs - this.#sentMs >= this.#options.resendMs) this.#sent = 0;
    this.#schedule();
  }

  /** Cancels the transfer. */
  abort(): void {
    this.#end(false);
  }

  /**
   * Creates more pieces in the next turn of the event loop. Runs once per turn, however many acknowledgements arrived.
   */
  #schedule(): void {
    if (this.#isScheduled || this.#hasEnded) return;
    this.#isScheduled = true;
    this.#options.defer(() => {
      this.#isScheduled = false;
      if (!this.#hasEnded) this.#pump();
    });
  }

  #pump(): void {
    const { clock, window, send } = this.#options;
    const startMs = clock.monotonicMs();
    const endMs = startMs + sliceMs;
    while (this.#sent < this.#unacked.length || (this.#unacked.length < window && this.#producePiece(endMs))) {
      if (!send(this.#unacked[this.#sent]!)) return;
      this.#sent++;
      this.#sentMs = startMs;
      if (clock.monotonicMs() >= endMs) {
        this.#schedule();
        return;
      }
    }
  }

  /**
   * Creates the next piece, filling it until it is full or the time reaches `endMs`. Returns false if the receiver has
   * not accepted the transfer yet, or if no pieces remain.
   */
  #producePiece(endMs: number): boolean {
    if (this.#isFullyProduced || this.#base === 0) return false;
    const { transfer, chunkBytes, clock } = this.#options;
    const sequence = this.#base + this.#unacked.length;
    const parts: Uint8Array[] = [];
    let size = 0;
    do {
      const chunk = this.#nextChunk();
      if (chunk === undefined) break;
      const part = chunk.subarray(0, chunkBytes - size);
      this.#rest = chunk.subarray(part.length);
      size += part.length;
      parts.push(part);
    } while (size < chunkBytes && clock.monotonicMs() < endMs);
    if (parts.length === 0) {
      this.#isFullyProduced = true;
      this.#unacked.push({ type: 'end', transfer, sequence, stateBytes: this.#stateBytes });
      return true;
    }
    this.#stateBytes += size;
    const data = parts.length === 1 ? parts[0]! : concatBytes(parts);
    this.#unacked.push({ type: 'data', transfer, sequence, data });
    return true;
  }

  /** The rest of the last chunk, or the next one. Undefined at the end of the state. */
  #nextChunk(): Uint8Array | undefined {
    let chunk = this.#rest;
    while (chunk === undefined || chunk.length === 0) {
      const next = this.#chunks.next();
      if (next.done === true) return undefined;
      chunk = next.value;
    }
    return chunk;
  }

  #end(ok: boolean): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#options.snapshot.close();
    this.#options.onEnd(ok, this.#stateBytes);
  }
}
