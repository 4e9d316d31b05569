import { type Clock, concatBytes } from '#base';
import type { NodeId, SnapshotMetadata } from '../core/message.ts';
import type { StateMachineSnapshot } from '../state-machine.ts';
import type { SnapshotAck, SnapshotPiece } from '../wire/snapshot-frame.ts';

export interface SnapshotSenderOptions {
  readonly to: NodeId;
  /** A new number for each transfer from this node to `to`. */
  readonly transfer: number;
  readonly term: number;
  /** Whether the receiver asked for the snapshot because it lost its state. */
  readonly requested: boolean;
  readonly metadata: SnapshotMetadata;
  /** The sender closes it when the transfer ends. */
  readonly snapshot: StateMachineSnapshot;
  /** Maximum size of the data in one piece. The snapshot's own chunks are split or joined to fit. */
  readonly chunkBytes: number;
  /** Maximum number of unacknowledged pieces. */
  readonly window: number;
  /** The transfer is cancelled if no acknowledgement arrives for this many milliseconds. */
  readonly timeoutMs: number;
  /** Unacknowledged pieces are sent again after this time, in milliseconds. */
  readonly resendMs: number;
  readonly clock: Clock;
  readonly defer: (run: () => void) => void;
  /** Returns false if the transport cannot take the piece now. */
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
  #chunkRemainder: Uint8Array | undefined;
  /** Invariant: `#unacked[i].sequence === #baseSequence + i`. At most `window` pieces. */
  readonly #unacked: SnapshotPiece[] = [];
  #baseSequence = 0;
  /** Number of pieces in `#unacked` that have been sent. Resetting it to 0 resends them all. */
  #sentCount = 0;
  #stateBytes = 0;
  #isFullyProduced = false;
  #hasEnded = false;
  #isScheduled = false;
  #lastAckAtMs: number;
  /** When a piece was last sent or newly acknowledged. */
  #resendTimerStartMs: number;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
    this.to = options.to;
    this.metadata = options.metadata;
    this.#chunks = options.snapshot.chunks()[Symbol.iterator]();
    this.#lastAckAtMs = options.clock.monotonicMs();
    this.#resendTimerStartMs = this.#lastAckAtMs;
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
    this.#lastAckAtMs = this.#options.clock.monotonicMs();
    switch (ack.status) {
      case 'done':
        this.#end('installed');
        return;
      case 'refused':
      case 'unknown':
        this.#end('failed');
        return;
      default: {
        // The last piece is sent again until the receiver reports the result.
        const maxAckedCount = this.#unacked.length - (this.#isFullyProduced ? 1 : 0);
        const ackedCount = Math.min(ack.next - this.#baseSequence, maxAckedCount);
        if (ackedCount <= 0) return;
        this.#unacked.splice(0, ackedCount);
        this.#baseSequence += ackedCount;
        this.#sentCount = Math.max(0, this.#sentCount - ackedCount);
        this.#resendTimerStartMs = this.#lastAckAtMs;
        this.#schedule();
      }
    }
  }

  /** Resends unacknowledged pieces after a reconnection, because they may have been lost. */
  onConnect(): void {
    this.#sentCount = 0;
    this.#schedule();
  }

  /** Sends unacknowledged pieces again, and cancels the transfer after the timeout. */
  tick(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#lastAckAtMs >= this.#options.timeoutMs) this.#end('failed');
    if (nowMs - this.#resendTimerStartMs >= this.#options.resendMs) this.#sentCount = 0;
    this.#schedule();
  }

  /** Cancels the transfer. */
  abort(): void {
    this.#end('failed');
  }

  /** Schedules `#pump` for the next event loop turn. It runs once, however many acknowledgements have arrived. */
  #schedule(): void {
    if (this.#isScheduled || this.#hasEnded) return;
    this.#isScheduled = true;
    this.#options.defer(() => {
      this.#isScheduled = false;
      if (!this.#hasEnded) this.#pump();
    });
  }

  /** Sends pieces until the window or the transport's queue is full, or the time slice ends. */
  #pump(): void {
    const { clock, window, send } = this.#options;
    const startMs = clock.monotonicMs();
    const deadlineMs = startMs + sliceMs;
    for (;;) {
      if (this.#sentCount >= this.#unacked.length) {
        if (this.#unacked.length >= window) return;
        if (!this.#producePiece(deadlineMs)) return;
      }
      if (!send(this.#unacked[this.#sentCount]!)) return;
      this.#sentCount++;
      this.#resendTimerStartMs = startMs;
      if (clock.monotonicMs() >= deadlineMs) {
        this.#schedule();
        return;
      }
    }
  }

  /**
   * Creates the next piece, filling it until it is full or `deadlineMs` passes. Returns false if the receiver has
   * not accepted the transfer yet, or if no pieces remain.
   */
  #producePiece(deadlineMs: number): boolean {
    const isBeginUnacked = this.#baseSequence === 0;
    if (this.#isFullyProduced || isBeginUnacked) return false;
    const { transfer, chunkBytes, clock } = this.#options;
    const sequence = this.#baseSequence + this.#unacked.length;
    const parts: Uint8Array[] = [];
    let size = 0;
    do {
      const chunk = this.#nextChunk();
      if (chunk === undefined) break;
      const part = chunk.subarray(0, chunkBytes - size);
      this.#chunkRemainder = chunk.subarray(part.length);
      size += part.length;
      parts.push(part);
    } while (size < chunkBytes && clock.monotonicMs() < deadlineMs);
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
    let chunk = this.#chunkRemainder;
    while (chunk === undefined || chunk.length === 0) {
      const next = this.#chunks.next();
      if (next.done === true) return undefined;
      chunk = next.value;
    }
    return chunk;
  }

  #end(outcome: 'installed' | 'failed'): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#options.snapshot.close();
    this.#options.onEnd(outcome === 'installed', this.#stateBytes);
  }
}
