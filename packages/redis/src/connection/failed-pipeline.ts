/** A client that sends fewer bytes in a turn of the event loop has reached the end of its pipeline. */
const streamingBytes = 8_192;

/** The input of a connection. */
export interface PipelineInput {
  /** All bytes that have arrived. */
  readonly receivedBytes: number;
  /** Whether the connection reads no more input for now. */
  readonly isPaused: boolean;
}

/**
 * The rest of a pipeline in which a command has failed because the cluster was not available. Its writes must not overtake that one,
 * and its reads must not wait for a leader, each group for the whole time limit.
 * The protocol does not mark the end of a pipeline. So the connection holds the error back until no more input arrives: the client
 * has sent everything before that point without knowing of the failure.
 */
export class FailedPipeline {
  readonly #input: () => PipelineInput;
  readonly #onEnd: () => void;
  /** Commands that end at or before this position of the input are refused. */
  #untilBytes = 0;
  /** Whether the replies must wait. */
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

  begin(): void {
    this.#untilBytes = Number.POSITIVE_INFINITY;
  }

  /** Whether the command that ends at this position of the input belongs to the pipeline. */
  has(position: number): boolean {
    return position <= this.#untilBytes;
  }

  /** Call it before replies are sent. */
  look(): void {
    if (!this.isOpen || this.isWaiting) return;
    const before = this.#input();
    if (before.isPaused) return;
    this.isWaiting = true;
    // The event loop reads its sockets between these two.
    setImmediate(() =>
      setImmediate(() => {
        const { receivedBytes, isPaused } = this.#input();
        this.isWaiting = false;
        if (!isPaused && receivedBytes - before.receivedBytes < streamingBytes) this.#untilBytes = receivedBytes;
        this.#onEnd();
      }),
    );
  }
}
