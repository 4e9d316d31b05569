/** The memory and time that the clients of all protocols share. */

import type { Socket } from 'node:net';
import type { Share, SharedBudget } from '@dcache/base';

export interface Resources {
  /** Memory for requests that are not complete. */
  readonly requests: SharedBudget;
  /** Memory for replies that clients have not read. */
  readonly answers: SharedBudget;
  readonly slices: {
    /** Whether a large request may run in this turn of the event loop. */
    checkTimeLeft(): boolean;
    /** Resolves in a later turn. `bytes` is the size of the work, if known. */
    next(bytes?: number): Promise<void>;
  };
  /** The share of a connection in `answers`. */
  responseShareOf(socket: Socket): Share;
  createReservation(share: Share): ReplyReservation;
}

/** The memory of one reply. Sizes are in bytes. */
export interface ReplyReservation {
  /** Reserves memory. Returns false if there is too little. */
  fits(bytes: number): boolean;
  /** Reserves memory for a reply that exists already. */
  hold(bytes: number): void;
  /**
   * Runs `read`, which must call `admit` with its reply size. If memory or time is short, `admit` aborts the read, and
   * it is retried later.
   */
  read<Result>(read: (admit: (bytes: number) => void) => Promise<Result>): Promise<Result>;
  /** Defers the read if this turn's time slice is used up. Call at the start of a `read` that may be slow. */
  begin(): void;
  /** Continues in a later turn of the event loop. Rejects if the client has disconnected. */
  nextTurn(bytes?: number): Promise<void>;
  release(): void;
  /** Call when the client has accepted part of the reply. */
  moved(): void;
}
