import type { Clock } from '#base';
import type { NodeId, SnapshotMetadata } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import type { SnapshotAck, SnapshotPiece } from '../wire/snapshot-frame.ts';

type Begin = Extract<SnapshotPiece, { type: 'begin' }>;

export interface SnapshotReceiverOptions {
  /** A transfer is cancelled if no piece arrives for this many milliseconds. */
  readonly timeoutMs: number;
  /** If no piece arrives for this many milliseconds, another sender may take over. Must exceed the resend interval. */
  readonly silenceMs: number;
  readonly clock: Clock;
  readonly ack: (to: NodeId, ack: SnapshotAck) => void;
  /** Whether to accept the snapshot. `redundant` means that the state already includes it. */
  readonly decide: (from: NodeId, begin: Begin) => 'accept' | 'redundant' | 'refuse';
  /** Restores the state. `chunks` rejects if the transfer is cancelled. Resolves when the snapshot is installed. */
  readonly install: (from: NodeId, begin: Begin, chunks: AsyncIterable<Uint8Array>) => Promise<void>;
}

/** Maximum number of pieces waiting for the state machine. A sender's window never exceeds it. */
const maxQueuedPieces = 1024;
/** The sequence numbers of a transfer's `begin` piece and of the piece after it. */
const beginSequence = 0;
const firstDataSequence = 1;

/**
 * Receives one snapshot at a time. A piece is acknowledged when `install` has processed it, so a slow state machine
 * slows down the sender. A transfer continues after a broken connection. It also continues if its sender was deposed:
 * the snapshot contains committed data only, and the new leader would have to start again.
 */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #incoming: IncomingTransfer | undefined;
  /** Kept to reply to a sender that did not receive the last acknowledgement. */
  #lastResult: { readonly from: NodeId; readonly ack: SnapshotAck } | undefined;
  /** Sender and time of the last installed snapshot that this node did not request itself. */
  #lastInstall: { readonly from: NodeId; readonly atMs: number } | undefined;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  /** The transfer in progress. */
  get current(): { readonly from: NodeId; readonly metadata: SnapshotMetadata } | undefined {
    return this.#incoming === undefined
      ? undefined
      : { from: this.#incoming.from, metadata: this.#incoming.begin.metadata };
  }

  onPiece(from: NodeId, piece: SnapshotPiece): void {
    const incoming = this.#incoming;
    if (incoming !== undefined && incoming.from === from && incoming.begin.transfer === piece.transfer) {
      // If the piece cannot be queued, for example because it is a duplicate, repeat the current position.
      if (!incoming.enqueue(piece)) this.#ack(from, piece.transfer, incoming.nextUnprocessed, 'progress');
      return;
    }
    if (this.#lastResult?.from === from && this.#lastResult.ack.transfer === piece.transfer)
      this.#options.ack(from, this.#lastResult.ack);
    else if (piece.type !== 'begin') this.#ack(from, piece.transfer, beginSequence, 'unknown');
    else this.#onBegin(from, piece);
  }

  /**
   * Accepts or refuses a new transfer. It displaces the current transfer only if both have the same sender, or if the
   * current sender has gone silent.
   */
  #onBegin(from: NodeId, piece: Begin): void {
    const incoming = this.#incoming;
    const decision = this.#options.decide(from, piece);
    if (decision !== 'accept') {
      this.#ack(from, piece.transfer, beginSequence, decision === 'redundant' ? 'done' : 'refused');
    } else if (incoming === undefined) {
      if (this.#mayBeOutdated(from)) this.#ack(from, piece.transfer, beginSequence, 'refused');
      else this.#startInstall(from, piece);
    } else if (from !== incoming.from && this.#silentMs(incoming) < this.#options.silenceMs) {
      this.#ack(from, piece.transfer, beginSequence, 'refused');
    } else {
      // Only one snapshot can be installed at a time. The sender starts again after the old transfer has ended.
      incoming.fail(new RaftError('aborted', 'the snapshot was superseded by another snapshot'));
      this.#ack(from, piece.transfer, beginSequence, 'unknown');
    }
  }

  /** Whether `from` may have started its transfer before it knew that another node's snapshot was installed. */
  #mayBeOutdated(from: NodeId): boolean {
    const last = this.#lastInstall;
    if (last === undefined || last.from === from) return false;
    return this.#options.clock.monotonicMs() - last.atMs < this.#options.silenceMs;
  }

  #silentMs(incoming: IncomingTransfer): number {
    return this.#options.clock.monotonicMs() - incoming.lastPieceAtMs;
  }

  /** Cancels the transfer if it has stalled. */
  tick(): void {
    const incoming = this.#incoming;
    if (incoming === undefined) return;
    if (this.#silentMs(incoming) >= this.#options.timeoutMs)
      incoming.fail(new RaftError('io', `received no snapshot data for ${this.#options.timeoutMs} ms`));
  }

  /** Cancels the transfer. */
  abort(): void {
    this.#incoming?.fail(new RaftError('stopped', 'the node is stopping'));
  }

  #startInstall(from: NodeId, begin: Begin): void {
    const incoming = new IncomingTransfer(from, begin, this.#options.clock, (nextUnprocessed) =>
      this.#ack(from, begin.transfer, nextUnprocessed, 'progress'),
    );
    this.#incoming = incoming;
    // The driver handles rejections of `install`. Here they only end the transfer.
    this.#options.install(from, begin, incoming).then(
      () => this.#finish(incoming, 'done'),
      () => this.#finish(incoming, 'refused'),
    );
    this.#ack(from, begin.transfer, firstDataSequence, 'progress');
  }

  #finish(incoming: IncomingTransfer, status: 'done' | 'refused'): void {
    if (this.#incoming === incoming) this.#incoming = undefined;
    if (status === 'done' && !incoming.begin.requested)
      this.#lastInstall = { from: incoming.from, atMs: this.#options.clock.monotonicMs() };
    const ack = { transfer: incoming.begin.transfer, next: incoming.nextUnprocessed, status };
    this.#lastResult = { from: incoming.from, ack };
    this.#options.ack(incoming.from, ack);
  }

  /** `next` is the sequence number of the first piece that has not been processed. */
  #ack(to: NodeId, transfer: number, next: number, status: SnapshotAck['status']): void {
    this.#options.ack(to, { transfer, next, status });
  }
}

/** The pieces of one transfer, as an async iterable of chunks. */
class IncomingTransfer implements AsyncIterable<Uint8Array> {
  readonly from: NodeId;
  readonly begin: Begin;
  /** The first sequence number that is not processed yet. */
  nextUnprocessed = firstDataSequence;
  /** When the last piece arrived, on the monotonic clock. */
  lastPieceAtMs: number;
  readonly #clock: Clock;
  readonly #onProcessed: (nextUnprocessed: number) => void;
  readonly #queue: SnapshotPiece[] = [];
  #expectedSequence = firstDataSequence;
  #stateBytes = 0;
  #error: RaftError | undefined;
  #wake: (() => void) | undefined;

  constructor(from: NodeId, begin: Begin, clock: Clock, onProcessed: (nextUnprocessed: number) => void) {
    this.from = from;
    this.begin = begin;
    this.#clock = clock;
    this.lastPieceAtMs = clock.monotonicMs();
    this.#onProcessed = onProcessed;
  }

  /** Queues the next expected piece, to be acknowledged after processing. Returns false if it was not queued. */
  enqueue(piece: SnapshotPiece): boolean {
    this.lastPieceAtMs = this.#clock.monotonicMs();
    if (piece.sequence !== this.#expectedSequence || this.#queue.length >= maxQueuedPieces) return false;
    this.#expectedSequence++;
    this.#queue.push(piece);
    this.#wake?.();
    return true;
  }

  /** Makes the iterator reject. */
  fail(error: RaftError): void {
    this.#error ??= error;
    this.#wake?.();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      if (this.#error !== undefined) throw this.#error;
      const piece = this.#queue.shift();
      if (piece === undefined) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        this.#wake = undefined;
        continue;
      }
      this.nextUnprocessed = piece.sequence + 1;
      if (piece.type === 'end') {
        if (piece.stateBytes !== this.#stateBytes)
          throw new RaftError(
            'corrupt',
            `received ${this.#stateBytes} snapshot bytes, but the final piece specifies ${piece.stateBytes}`,
          );
        this.#onProcessed(this.nextUnprocessed);
        return;
      }
      if (piece.type !== 'data')
        throw new RaftError('corrupt', `unexpected begin piece at sequence ${piece.sequence} of the snapshot`);
      this.#stateBytes += piece.data.length;
      yield piece.data;
      // The consumer has asked for the next chunk, so it must have processed this one.
      this.#onProcessed(this.nextUnprocessed);
    }
  }
}
