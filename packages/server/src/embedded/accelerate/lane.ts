import { scheduler } from 'node:timers/promises';

/** Replies without I/O would starve the event loop. So it gets a turn after this many. */
const maxAnswers = 256;

/** A read of a client. */
export interface LaneRead {
  /** Gives the client its reply. Returns false if the node has to. */
  answer(): boolean;
  /** Sends it to the node, after `Lane.begin`. */
  send(): void;
}

/**
 * Keeps the order of the commands of one client. A read is answered here only while no earlier command waits for its reply. Otherwise it
 * is held until these replies have come, or is sent ahead of the next other command. If it were sent at once, one read that the node
 * has to answer would keep all later ones of a busy client there.
 */
export class Lane {
  /** The commands without a reply on the present connection. A turn that the event loop gets counts as one. */
  #pending = { count: 0 };
  /** Invariant: empty while nothing is pending. The first `#done` are answered. */
  #held: LaneRead[] = [];
  #done = 0;
  #answers = 0;

  /** Returns whether the read is held. */
  take(read: LaneRead): boolean {
    const isHeld = this.#pending.count > 0 || this.#yields();
    if (isHeld) this.#held.push(read);
    else if (!read.answer()) read.send();
    return isHeld;
  }

  /** Sends the held reads. Call it before any other command is sent. */
  flush(): void {
    if (this.#held.length === 0) return;
    const held = this.#held.slice(this.#done);
    this.#held = [];
    this.#done = 0;
    for (const read of held) read.send();
  }

  /** A command is sent. Later reads wait until the result is called. */
  begin(): () => void {
    const pending = this.#pending;
    pending.count++;
    let hasEnded = false;
    return () => {
      if (hasEnded) return;
      hasEnded = true;
      if (--pending.count === 0 && pending === this.#pending) this.#release();
    };
  }

  /** Later reads wait until this promise has settled. */
  track(reply: PromiseLike<unknown>): void {
    const end = this.begin();
    reply.then(end, end);
  }

  /** The connection has ended. Some clients never settle the commands that they had sent on it. */
  reset(): void {
    this.flush();
    this.#pending = { count: 0 };
  }

  #release(): void {
    while (this.#done < this.#held.length) {
      if (this.#yields()) return this.#dropAnswered();
      if (!this.#held[this.#done]!.answer()) return this.flush();
      this.#done++;
    }
    this.#held.length = 0;
    this.#done = 0;
  }

  /** With more callers than one turn answers, reads are held all the time. */
  #dropAnswered(): void {
    if (2 * this.#done < this.#held.length) return;
    this.#held = this.#held.slice(this.#done);
    this.#done = 0;
  }

  #yields(): boolean {
    if (++this.#answers <= maxAnswers) return false;
    this.#answers = 0;
    // Unlike `setImmediate`, this is not replaced by fake timers.
    this.track(scheduler.yield());
    return true;
  }
}
