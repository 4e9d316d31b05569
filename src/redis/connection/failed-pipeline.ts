/** If fewer bytes than this arrive in one event loop turn, the pipeline is assumed to have ended. */
const minStreamingBytes = 8_192;

/** The connection state that `FailedPipeline` depends on. */
export interface PipelineInput {
  /** The total number of bytes received. */
  readonly receivedBytes: number;
  /** Whether the connection has paused reading. */
  readonly isPaused: boolean;
  /** Whether an error is queued behind an earlier command's reply. */
  readonly hasHeldError: boolean;
}

/**
 * Which commands are rejected at a given position in the connection's input. `writes` rejects commands with visible
 * effects, and rejects reads only if they would wait for a leader. `all` rejects both.
 */
export type Refusal = 'none' | 'writes' | 'all';

/**
 * Rejects the rest of a pipeline after one of its commands fails because the cluster is unavailable. Later writes must
 * not overtake the failed command, and each later group of reads must not wait a full timeout for a leader.
 *
 * RESP does not mark the end of a pipeline, so it stays open until input stops and all its errors can be sent. The
 * client sent everything up to that point without seeing the errors. Each further rejection reopens the pipeline.
 *
 * Reads still run if there is a leader, and errors queue behind them. On a shared connection this could continue
 * forever, so reads that arrive while an error is queued are rejected too.
 */
export class FailedPipeline {
  readonly #input: () => PipelineInput;
  readonly #onWaitEnd: () => void;
  /** Commands that end at or before this input position are rejected. Infinite while the pipeline is open. */
  #endOffset = 0;
  /** Reads that end at or before this position may run. Invariant: at most `#endOffset`. */
  #readsEndOffset = 0;
  /** Whether the errors may still be in the connection's output buffer. */
  #mayBeBuffered = false;
  /** Whether replies are held back while `poll` checks for more input. */
  isWaiting = false;

  /** `onWaitEnd` is called when replies no longer need to be held back. */
  constructor(input: () => PipelineInput, onWaitEnd: () => void) {
    this.#input = input;
    this.#onWaitEnd = onWaitEnd;
  }

  /** Whether the end of the pipeline is not known yet. */
  get isOpen(): boolean {
    return this.#endOffset === Number.POSITIVE_INFINITY;
  }

  /** Call when a command fails. */
  begin(): void {
    this.#readsEndOffset = Number.POSITIVE_INFINITY;
    this.extend();
  }

  /** Reopens the pipeline. Call after rejecting a command, because the client has not seen that error yet. */
  extend(): void {
    this.#endOffset = Number.POSITIVE_INFINITY;
    this.#mayBeBuffered = true;
  }

  /**
   * Call when input arrives. `isBuffering` is true if the operating system has not yet accepted all replies. The client
   * may then have sent this input without seeing the errors, so the pipeline reopens.
   */
  receive(isBuffering: boolean): void {
    if (this.isOpen || !this.#mayBeBuffered) return;
    if (isBuffering) this.extend();
    else this.#mayBeBuffered = false;
  }

  /** Returns the rejection rule for the command that ends at this input position. */
  refusalAt(position: number): Refusal {
    if (position > this.#endOffset) return 'none';
    return position > this.#readsEndOffset ? 'all' : 'writes';
  }

  /** Checks whether the pipeline has ended. Call before sending replies. */
  poll(): void {
    if (!this.isOpen || this.isWaiting) return;
    const before = this.#input();
    if (before.isPaused) return;
    if (before.hasHeldError) {
      this.#readsEndOffset = Math.min(this.#readsEndOffset, before.receivedBytes);
      return;
    }
    this.isWaiting = true;
    // The event loop polls its sockets between the two callbacks.
    setImmediate(() =>
      setImmediate(() => {
        const { receivedBytes, isPaused, hasHeldError } = this.#input();
        this.isWaiting = false;
        const hasInputStopped = !isPaused && receivedBytes - before.receivedBytes < minStreamingBytes;
        if (hasInputStopped && !hasHeldError) {
          this.#endOffset = receivedBytes;
          this.#readsEndOffset = Math.min(this.#readsEndOffset, receivedBytes);
        }
        this.#onWaitEnd();
      }),
    );
  }
}
