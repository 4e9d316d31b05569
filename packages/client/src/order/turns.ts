import type { CallLimit } from '../connection/call-limit.js';
import { WaitingCalls } from '../connection/waiting-calls.js';
import { KeyOrder, type Place } from './key-order.js';

/** Waits until a call is clear. A result makes the call unnecessary. */
export type Wait<Result> = (place: Place, limit: CallLimit) => Promise<Result | undefined>;

/** A `KeyOrder` in which calls can wait. */
export class Turns extends KeyOrder {
  readonly #waiting: WaitingCalls;

  constructor(closing: AbortSignal) {
    const waiting = new WaitingCalls(
      closing,
      'earlier calls of this client on the same key did not complete in time; nothing was written: check the cluster, or raise timeoutMs',
    );
    super((place) => waiting.wake(place));
    this.#waiting = waiting;
  }

  /** Waits until a call is clear, or with `mayOverlap` until it has a preceding stamp. Rejects with a `ClientError`. */
  async wait(place: Place, limit: CallLimit, mayOverlap = false): Promise<undefined> {
    while (!place.isClear && !(mayOverlap && place.precedingStamp)) await this.#waiting.wait(place, limit);
  }

  /** Runs `call`, which must not throw, when it is clear, and then leaves its place. */
  run<Result>(place: Place, limit: CallLimit, call: () => Promise<Result>, wait?: Wait<Result>): Promise<Result> {
    const result = place.isClear
      ? call()
      : (wait?.(place, limit) ?? this.wait(place, limit)).then((known) => known ?? call());
    const leave = (): void => this.leave(place);
    result.then(leave, leave);
    return result;
  }
}
