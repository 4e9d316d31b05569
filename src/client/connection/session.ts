import { type Clock, realClock } from '#base';
import { type SessionStamp, WriteSequence } from '#protocol';

/** A session is not reused this close to its expiry, because a write may need this long to reach a working server. */
const expiryMarginMs = 3_000;

/**
 * A client's write session. Each write carries a stamp (the session id and a sequence number), which lets the cluster
 * apply it only once, no matter how often it is sent.
 */
export class Session {
  readonly #open: () => Promise<number>;
  readonly #maxIdleMs: number;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #opening: Promise<void> | undefined;
  /** Undefined if no session is open. */
  #writes: WriteSequence | undefined;
  #usedAtMs = 0;

  /** `open` opens a session that expires after `ttlMs` without a write, and returns its id. */
  constructor(open: () => Promise<number>, ttlMs: number, clock: Pick<Clock, 'monotonicMs'> = realClock) {
    this.#open = open;
    this.#maxIdleMs = ttlMs - Math.min(expiryMarginMs, ttlMs / 5);
    this.#clock = clock;
  }

  /** The id of the open session, or 0. */
  get id(): number {
    return this.#writes?.session ?? 0;
  }

  /**
   * Calls `send` with the stamp for a new write. If `send` resolves with `sessionExpired`, the write was not applied,
   * so it is retried in a new session. Concurrent writes wait for the same session to open, and `withTimeout` applies
   * each write's own timeout to that wait.
   */
  async run<Result>(
    send: (stamp: SessionStamp) => Promise<Result | typeof sessionExpired>,
    withTimeout: (opening: Promise<void>) => Promise<void> = (opening) => opening,
  ): Promise<Result> {
    const nowMs = this.#clock.monotonicMs();
    // Do not wait for a server to report the expiry. If the first attempt gets no reply, the write could not be retried.
    if (nowMs - this.#usedAtMs > this.#maxIdleMs) this.#writes = undefined;
    this.#usedAtMs = nowMs;
    for (;;) {
      const stamp = this.#writes?.next() ?? (await this.#openAndStamp(withTimeout));
      try {
        const result = await send(stamp);
        if (result !== sessionExpired) return result;
        if (stamp.session === this.#writes?.session) this.#writes = undefined;
      } finally {
        this.#writes?.end(stamp);
      }
    }
  }

  async #openAndStamp(withTimeout: (opening: Promise<void>) => Promise<void>): Promise<SessionStamp> {
    for (;;) {
      const stamp = this.#writes?.next();
      if (stamp) return stamp;
      // Either no session is open, or a stuck write has exhausted its window of sequence numbers. Open a new one.
      this.#writes = undefined;
      this.#opening ??= this.#open()
        .then((id) => {
          this.#writes = new WriteSequence(id);
        })
        .finally(() => {
          this.#opening = undefined;
        });
      await withTimeout(this.#opening);
    }
  }
}

/** The result of `send` if the session had expired before the write was applied. */
export const sessionExpired: unique symbol = Symbol('session expired');
