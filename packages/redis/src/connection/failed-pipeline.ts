/** A client that sends fewer bytes in a turn of the event loop has reached the end of its pipeline. */
const streamingBytes = 8_192;

/** What a failed pipeline needs to know of its connection. */
export interface PipelineInput {
  /** All bytes that have arrived. */
  readonly receivedBytes: number;
  /** Whether the connection reads no more input for now. */
  readonly isPaused: boolean;
  /** Whether an error waits for the reply to an earlier command. */
  readonly hasHeldError: boolean;
}

/** Which commands of a connection are refused at a position of its input. */
export type Refusal = 'none' | 'writes' | 'all';

/**
 * The rest of a pipeline in which a command has failed because the cluster was not available. Its writes must not overtake that one,
 * and its reads must not wait for a leader, each group for the whole time limit.
 *
 * The protocol does not mark the end of a pipeline. So it is open until no more input arrives and all of its errors can be sent: the
 * client has sent everything before that point without knowing of them. Each further refusal opens it again.
 *
 * Reads run if there is a leader, and errors wait behind them. With callers that share a connection, some error could always wait.
 * So the reads that arrive while an error waits are refused, too.
 */
export class FailedPipeline {
  readonly #input: () => PipelineInput;
  readonly #onEnd: () => void;
  /** Commands that end at or before this position of the input are refused. Infinite while the pipeline is open. */
  #untilBytes = 0;
  /** Reads that end at or before this position may run. Invariant: at most `#untilBytes`. */
  #readsUntilBytes = 0;
  /** The errors may be in the output buffer of the connection. */
  #mayBeBuffered = false;
  /** Whether the replies must wait, because it is being checked whether more input arrives. */
  isWaiting = false;

  /** `onEnd` is called when the replies need not wait any more. */
  constructor(input: () => PipelineInput, onEnd: () => void) {
    this.#input = input;
    this.#onEnd = onEnd;
  }

  /** Whether the end of the pipeline is not known yet. */
  get isOpen(): boolean {
    return this.#untilBytes === Number.POSITIVE_INFINITY;
  }

  /** A command has failed. */
  begin(): void {
    this.#readsUntilBytes = Number.POSITIVE_INFINITY;
    this.extend();
  }

  /** A command of the pipeline was refused, and its client does not know that yet. */
  extend(): void {
    this.#untilBytes = Number.POSITIVE_INFINITY;
    this.#mayBeBuffered = true;
  }

  /** Call it when input arrives. `isBuffering` tells whether the system has not taken all replies yet. */
  receive(isBuffering: boolean): void {
    if (this.isOpen || !this.#mayBeBuffered) return;
    if (isBuffering) this.extend();
    else this.#mayBeBuffered = false;
  }

  /** What is refused of the command that ends at this position of the input. */
  refusalAt(position: number): Refusal {
    if (position > this.#untilBytes) return 'none';
    return position > this.#readsUntilBytes ? 'all' : 'writes';
  }

  /** Call it before replies are sent. */
  poll(): void {
    if (!this.isOpen || this.isWaiting) return;
    const before = this.#input();
    if (before.isPaused) return;
    if (before.hasHeldError) {
      this.#readsUntilBytes = Math.min(this.#readsUntilBytes, before.receivedBytes);
      return;
    }
    this.isWaiting = true;
    // The event loop reads its sockets between these two.
    setImmediate(() =>
      setImmediate(() => {
        const { receivedBytes, isPaused, hasHeldError } = this.#input();
        this.isWaiting = false;
        if (!isPaused && !hasHeldError && receivedBytes - before.receivedBytes < streamingBytes) {
          this.#untilBytes = receivedBytes;
          this.#readsUntilBytes = Math.min(this.#readsUntilBytes, receivedBytes);
        }
        this.#onEnd();
      }),
    );
  }
}
