import type { Share } from '@dcache/base';
import { DcacheError, smallBytes } from '@dcache/protocol/commands';
import type { TimeSlices } from './time-slices.js';

/** Ends a read that must be repeated later, because there is no memory for its answer or no time in this turn. */
class Postponed extends Error {
  readonly bytes: number;

  constructor(bytes: number) {
    super('there is no room for the response yet');
    this.bytes = bytes;
  }
}

/** The share of one answer in the memory for the answers of all clients. */
export class ResponseReservation {
  readonly #share: Share;
  readonly #slices: TimeSlices;
  #bytes = 0;
  /** The read has begun its work in this turn, so a lack of time does not postpone it. */
  #isRunning = false;

  constructor(share: Share, slices: TimeSlices) {
    this.#share = share;
    this.#slices = slices;
  }

  /** Reserves memory for an answer. Returns false if there is too little. */
  fits(bytes: number): boolean {
    const more = bytes - this.#bytes;
    if (bytes <= smallBytes || more <= 0) return true;
    if (!this.#share.fits(more) && !this.#share.isOnly(this.#bytes)) return false;
    this.hold(bytes);
    return true;
  }

  /** Reserves memory for an answer that exists already. */
  hold(bytes: number): void {
    const more = bytes - this.#bytes;
    if (bytes <= smallBytes || more <= 0) return;
    this.#share.hold(more);
    this.#bytes += more;
  }

  /**
   * Runs `read`, which must call `admit` with the size of the answer, if possible before it creates the answer. If
   * there is too little memory, the read ends, and is repeated when there is enough. So answers that wait need no
   * memory, and contain current data. Rejects if the client has disconnected.
   */
  async read<Result>(read: (admit: (bytes: number) => void) => Promise<Result>): Promise<Result> {
    for (;;) {
      const reservedBytes = this.#bytes;
      this.#isRunning = false;
      try {
        return await read(this.#admit);
      } catch (error) {
        if (!(error instanceof Postponed)) throw error;
        // A read that grows learns its size piece by piece. Doubling limits how often it starts again.
        await this.#wait(error.bytes > reservedBytes ? Math.max(error.bytes, 2 * reservedBytes) : error.bytes);
      }
    }
  }

  /**
   * Must be called first in a read that can take milliseconds. If no time is left in this turn, the read is repeated
   * later.
   */
  begin(): void {
    if (!this.#isRunning && !this.#slices.hasTime) throw new Postponed(0);
    this.#isRunning = true;
  }

  /** Continues a large piece of work in a later turn. Rejects if the client has disconnected. */
  async nextTurn(bytes?: number): Promise<void> {
    await this.#slices.next(bytes);
    if (this.#share.isClosed) throw gone();
    // The client is not to blame for the memory of an answer that is not complete.
    if (this.#share.bytes === this.#bytes) this.#share.moved();
  }

  /** Must be called when the client has accepted the answer. */
  release(): void {
    this.#share.give(this.#bytes);
    this.#bytes = 0;
  }

  /** The client has accepted a part of the answer. */
  moved(): void {
    this.#share.moved();
  }

  readonly #admit = (bytes: number): void => {
    if (bytes <= smallBytes) return;
    if (this.#share.isClosed) throw gone();
    this.begin();
    if (!this.fits(bytes)) throw new Postponed(bytes);
  };

  async #wait(bytes: number): Promise<void> {
    if (bytes > this.#bytes) {
      // Reads that hold memory while they wait for more could wait for each other.
      this.release();
      if (!this.fits(bytes)) {
        if (!(await this.#share.wait(bytes))) throw gone();
        this.#bytes = bytes;
      }
    }
    await this.nextTurn(bytes);
  }
}

function gone(): DcacheError {
  return new DcacheError('timeout', 'the client disconnected before its response was created');
}
