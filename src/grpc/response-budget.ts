import type { Share } from '#base';

/** A call whose response was dropped or not created yet. */
export interface PostponedCall {
  /** Whether the client has stopped waiting for the response. */
  readonly isCancelled: boolean;
  /** Runs the handler, and calls `settled` once it has responded. */
  retry(settled: () => void): void;
}

/**
 * Thrown by `UnaryCall.admit` if there is no memory for the response. The handler must pass this error to its callback.
 * The server runs the handler again once memory is available.
 */
export class ResponsePostponed extends Error {
  override readonly name = 'ResponsePostponed';
  readonly bytes: number;

  constructor(bytes: number) {
    super('memory for the response is not available yet');
    this.bytes = bytes;
  }
}

/** Responses up to this size are never postponed. The per-connection call limit bounds their number. */
export const smallBytes = 16_384;
/** The expected size of the first response. */
const initialEstimateBytes = 1_048_576;

/**
 * Limits the memory used by responses that one client has not read yet. If a large response does not fit and the call
 * is repeatable, the response is dropped, and the handler runs again once the client has read enough. While responses
 * are large, handler concurrency is limited to what fits. A client that requests more than it reads therefore has to
 * wait, and uses at most `maxBytes` plus its small responses.
 */
export class ResponseBudget {
  readonly #maxBytes: number;
  readonly #waitingBytes: () => number;
  readonly #postponedCalls: { readonly call: PostponedCall; readonly bytes: number | undefined }[] = [];
  /** Reserved for responses that are being created. */
  #reservedBytes = 0;
  /** The expected size of a response, based on the largest recent ones. */
  #expectedBytes = initialEstimateBytes;
  /** Whether `#expectedBytes` is based on an actual response. */
  #hasEstimate = false;
  #hasTriedFirstCall = false;
  #isPolling = false;
  readonly #share: Share;
  #isWaitingForShare = false;

  /**
   * `waitingBytes` returns the number of bytes queued for the client. `share` is the client's share of the server-wide
   * budget.
   */
  constructor(maxBytes: number, waitingBytes: () => number, share: Share) {
    this.#maxBytes = maxBytes;
    this.#waitingBytes = waitingBytes;
    this.#share = share;
  }

  /** Whether a response fits. A single response may exceed `maxBytes`, but must still fit in the shared memory. */
  fits(bytes: number): boolean {
    if (bytes <= smallBytes) return true;
    const usedBytes = this.#waitingBytes() + this.#reservedBytes;
    return (usedBytes === 0 || usedBytes + bytes <= this.#maxBytes) && this.#share.fits(bytes);
  }

  /**
   * Reserves room for a response before it is created. Returns the number of bytes reserved, which is 0 if the
   * response is probably small, or undefined if there is no room.
   */
  reserveEstimate(): number | undefined {
    if (this.#expectedBytes <= smallBytes) return 0;
    if (!this.fits(this.#expectedBytes)) {
      // Try the client's first call without a reservation. Its response is probably small, and is dropped if not.
      if (this.#hasEstimate || this.#hasTriedFirstCall) return undefined;
      this.#hasTriedFirstCall = true;
      return 0;
    }
    this.#adjustReservation(this.#expectedBytes);
    return this.#expectedBytes;
  }

  /** Reserves room for a response whose size is known. Returns false if there is none. */
  tryReserve(bytes: number): boolean {
    if (!this.fits(bytes)) return false;
    this.#adjustReservation(bytes);
    return true;
  }

  #adjustReservation(bytes: number): void {
    this.#reservedBytes += bytes;
    if (bytes > 0) this.#share.hold(bytes);
    else this.#share.give(-bytes);
  }

  /** Releases a reservation once the response has been created. */
  release(reservedBytes: number): void {
    this.#adjustReservation(-reservedBytes);
  }

  /** Call with the size of each response. The estimate rises immediately, but falls by at most an eighth per call. */
  updateEstimate(bytes: number): void {
    this.#expectedBytes = this.#hasEstimate ? Math.max(bytes, this.#expectedBytes - (this.#expectedBytes >> 3)) : bytes;
    this.#hasEstimate = true;
  }

  /** Adds a call to the queue. `bytes` is the size of its response, if known. */
  postpone(call: PostponedCall, bytes?: number): void {
    this.#postponedCalls.push({ call, bytes });
    this.#waitForShare(bytes ?? this.#expectedBytes);
  }

  /** Retries postponed calls that now fit. Call when the client has accepted data or cancelled calls. */
  poll(): void {
    // A handler can respond synchronously, which calls this method again.
    if (this.#isPolling || this.#postponedCalls.length === 0) return;
    this.#isPolling = true;
    for (let next = this.#postponedCalls[0]; next; next = this.#postponedCalls[0]) {
      const { call, bytes = this.#expectedBytes } = next;
      if (!call.isCancelled && !this.fits(bytes)) {
        this.#waitForShare(bytes);
        break;
      }
      this.#postponedCalls.shift();
      this.#adjustReservation(bytes);
      call.retry(() => this.#adjustReservation(-bytes));
    }
    this.#isPolling = false;
  }

  /** Polls again once other clients have freed enough shared memory. */
  #waitForShare(bytes: number): void {
    if (this.#isWaitingForShare || this.#share.fits(bytes)) return;
    this.#isWaitingForShare = true;
    void this.#share.wait(bytes).then((isReserved) => {
      this.#isWaitingForShare = false;
      if (!isReserved) return;
      // Return the reservation, which only served to wait. `poll` reserves memory for each call that it retries.
      this.#share.give(bytes);
      this.poll();
    });
  }

  /** Ends all postponed calls after the client has disconnected. */
  close(): void {
    // The calls are cancelled by now, so `retry` ends them without running their handlers.
    for (const { call } of this.#postponedCalls.splice(0)) call.retry(() => {});
  }
}
