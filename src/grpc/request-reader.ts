import { lendBuffer, returnBuffer, type Share, type SharedBudget } from '#base';
import { MessageReader } from './message-reader.ts';

/** After a memory shortage, reading resumes only when this many more bytes fit. */
const resumeThresholdBytes = 65_536;

/**
 * Initial buffer size for an incomplete message. It doubles as data arrives, because the declared length is untrusted.
 */
const initialBytes = 4_096;

/** Reads request messages. The buffer for an incomplete message is charged to a budget that all clients share. */
export class RequestReader extends MessageReader {
  readonly #budget: SharedBudget;
  readonly #evict: () => void;
  /** Set while there is an incomplete message. */
  #share: Share | undefined;

  /** `evict` must end the call. It is called if the client stalls while other clients are waiting for memory. */
  constructor(maxBytes: number, budget: SharedBudget, evict: () => void) {
    super(maxBytes);
    this.#budget = budget;
    this.#evict = evict;
  }

  /** Set while the client cannot send the rest of the message, because it is queued behind other requests. */
  set isPaused(isPaused: boolean) {
    if (this.#share) this.#share.isPaused = isPaused;
  }

  /**
   * Waits for memory, grows the buffer to fit the incomplete message, and calls `run`. The message's size must already
   * be known. If the call ends during the wait, `run` is not called.
   */
  reserve(run: () => void): void {
    const share = this.#share!;
    const messageBytes = this.neededBytes!;
    const missingBytes = messageBytes - this.buffer.length;
    const grow = (): void => {
      this.buffer = growBuffer(this.buffer, this.heldBytes, messageBytes);
      run();
    };
    if (share.take(missingBytes)) return grow();
    void share.wait(missingBytes).then((isReserved) => {
      // A failed wait means that the call has ended.
      if (isReserved) grow();
    });
  }

  /** Calls `run` when there is memory for more of the message. */
  whenMemoryAvailable(run: () => void): void {
    const share = this.#share;
    // `fits(0)` tests whether this share is still within its part of the budget.
    if (!share || share.fits(0)) return run();
    void share.wait(resumeThresholdBytes).then((isReserved) => {
      if (!isReserved) return;
      // Return the reservation, which only served to wait. `ensureCapacity` charges the bytes that actually arrive.
      share.give(resumeThresholdBytes);
      run();
    });
  }

  override release(): void {
    this.#share?.close();
    this.#share = undefined;
    super.release();
  }

  protected ensureCapacity(length: number, messageBytes: number): void {
    this.#share ??= this.#budget.open(this.#evict);
    // Record progress, so that the client is not evicted as stalled.
    this.#share.moved();
    if (length <= this.buffer.length) return;
    const doubledBytes = Math.max(initialBytes, this.buffer.length * 2);
    const capacity = Math.max(length, Math.min(messageBytes, doubledBytes));
    this.#share.hold(capacity - this.buffer.length);
    this.buffer = growBuffer(this.buffer, this.heldBytes, capacity);
  }
}

/** Moves the first `length` bytes to a larger pooled buffer. The old buffer must not be used afterward. */
function growBuffer(bytes: Buffer, length: number, capacity: number): Buffer {
  const newBuffer = lendBuffer(capacity);
  bytes.copy(newBuffer, 0, 0, length);
  returnBuffer(bytes);
  return newBuffer;
}
