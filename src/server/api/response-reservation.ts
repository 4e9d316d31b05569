import type { Share } from '#base';
import { DcacheError, smallBytes } from '#protocol/commands';
import type { TimeSlices } from './time-slices.ts';

/** Aborts a read that must be retried, because there is no memory for its response or no time left in this turn. */
class PostponedError extends Error {
  /** The memory to reserve before the retry, or 0 if the read only needs a later turn. */
  readonly bytes: number;

  constructor(bytes: number) {
    super('no memory is available for the response yet');
    this.bytes = bytes;
  }
}

/**
 * Reserves memory for one response from the budget that all clients share. Responses of up to `smallBytes` need no
 * reservation. Also postpones a large read until memory is available and the event loop turn has time left.
 */
export class ResponseReservation {
  /** The connection's part of the budget. Its other responses use the same share. */
  readonly #share: Share;
  readonly #slices: TimeSlices;
  readonly #afterEarlierResponses: (() => Promise<void>) | undefined;
  #reservedBytes = 0;
  /** Whether the read has started working in this turn. If so, it is not postponed when the time slice runs out. */
  #hasStartedThisTurn = false;

  /** If the connection's reads overlap, `afterEarlierResponses` resolves when this response is next, or on a disconnect. */
  constructor(share: Share, slices: TimeSlices, afterEarlierResponses?: () => Promise<void>) {
    this.#share = share;
    this.#slices = slices;
    this.#afterEarlierResponses = afterEarlierResponses;
  }

  get isHeld(): boolean {
    return this.#reservedBytes > 0;
  }

  /** Tries to grow the reservation to `bytes`. Returns false if there is not enough memory. */
  tryReserve(bytes: number): boolean {
    const extraBytes = bytes - this.#reservedBytes;
    if (bytes <= smallBytes || extraBytes <= 0) return true;
    // A response may exceed the budget if nothing else holds memory. Otherwise, it could never be sent.
    if (!this.#share.fits(extraBytes) && !this.#share.isOnly(this.#reservedBytes)) return false;
    this.hold(bytes);
    return true;
  }

  /** Grows the reservation unconditionally, for a response that already exists. */
  hold(bytes: number): void {
    const extraBytes = bytes - this.#reservedBytes;
    if (bytes <= smallBytes || extraBytes <= 0) return;
    this.#share.hold(extraBytes);
    this.#reservedBytes += extraBytes;
  }

  /**
   * Runs `read`, which must call `admit` with the response size, ideally before building the response. If memory is
   * short, the read is aborted and retried when there is enough. A waiting read therefore uses no memory, and returns
   * current data. Rejects if the client has disconnected.
   */
  async read<Result>(read: (admit: (bytes: number) => void) => Promise<Result>): Promise<Result> {
    for (;;) {
      const reservedBytes = this.#reservedBytes;
      this.#hasStartedThisTurn = false;
      try {
        return await read(this.#admit);
      } catch (error) {
        if (!(error instanceof PostponedError)) throw error;
        // Some reads discover their size incrementally. Doubling the reservation limits the number of restarts.
        await this.#wait(error.bytes > reservedBytes ? Math.max(error.bytes, 2 * reservedBytes) : error.bytes);
      }
    }
  }

  /**
   * Call this at the start of a read that can take milliseconds. If this turn's time slice is used up, it throws so
   * that the read is retried later.
   */
  begin(): void {
    if (!this.#hasStartedThisTurn && !this.#slices.checkTimeLeft()) throw new PostponedError(0);
    this.#hasStartedThisTurn = true;
  }

  /** Continues a large piece of work in a later turn. Rejects if the client has disconnected. */
  async nextTurn(bytes?: number): Promise<void> {
    await this.#slices.next(bytes);
    if (this.#share.isClosed) throw disconnectedError();
    // Count this as progress: the client cannot read an unfinished response, so it must not appear stalled. This
    // does not apply if the connection also holds memory for earlier responses, which the client could be reading.
    if (this.#share.bytes === this.#reservedBytes) this.#share.moved();
  }

  /** Releases the memory. Call this when the client has received the response. */
  release(): void {
    this.#share.give(this.#reservedBytes);
    this.#reservedBytes = 0;
  }

  /** Records that the client has received part of the response. */
  recordProgress(): void {
    this.#share.moved();
  }

  /** Reserves `bytes` for the running read, or throws to postpone it. */
  readonly #admit = (bytes: number): void => {
    if (bytes <= smallBytes) return;
    if (this.#share.isClosed) throw disconnectedError();
    this.begin();
    if (!this.tryReserve(bytes)) throw new PostponedError(bytes);
  };

  /** Waits until `bytes` are reserved, and then for a later event loop turn. */
  async #wait(bytes: number): Promise<void> {
    if (bytes > this.#reservedBytes) {
      // Release first, because reads that hold memory while waiting for more could deadlock.
      this.release();
      // Only a response that can be sent may exceed the budget. A later one would block those before it.
      if (this.#afterEarlierResponses) await this.#afterEarlierResponses();
      if (!this.tryReserve(bytes)) {
        if (!(await this.#share.wait(bytes))) throw disconnectedError();
        this.#reservedBytes = bytes;
      }
    }
    await this.nextTurn(bytes);
  }
}

function disconnectedError(): DcacheError {
  return new DcacheError('timeout', 'the client disconnected before its response was created');
}
