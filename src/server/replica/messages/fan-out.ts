import { type Backlog, endOf, isSamePosition, type Position, sizeOf } from './backlog.ts';
import { type Ack, type Append, FrameType } from './stream-codec.ts';

/** No more batches are added to a frame once it reaches this size. */
const frameBytes = 1_048_576;
/** The size limit for a probe, which is a frame without batches. */
const probeBytes = 0;

/** The leader's view of one follower. */
interface Progress {
  /** The position that the follower will reach once it has received all frames sent so far. */
  sent: Position;
  /** The number of the last batch that it has acknowledged in this term. */
  matchNumber: number;
  /** The token of the last frame sent: a running total of the bytes sent, which the acknowledgment echoes. */
  sentToken: number;
  /** The token of the last acknowledged frame. */
  ackedToken: number;
  /** The value of `sentToken` at the last rewind. Rejections of frames up to this token are stale. */
  rewoundToken: number;
  /** The `floor` in the last frame sent. */
  sentFloor: number;
  /** Whether a send has failed. If so, the follower is sent only empty probe frames until it acknowledges one. */
  isBlocked: boolean;
}

export interface FanOutOptions {
  readonly term: number;
  readonly backlog: Backlog;
  /** The maximum number of unacknowledged bytes per follower. */
  readonly windowBytes: number;
  /** Returns false if the frame could not be sent. */
  readonly send: (to: number, frame: Append) => boolean;
}

/** Sends the leader's backlog to each follower at that follower's pace, and resends frames lost in a disconnect. */
export class FanOut {
  readonly #options: FanOutOptions;
  readonly #followers = new Map<number, Progress>();

  constructor(options: FanOutOptions) {
    this.#options = options;
  }

  /** The number of the last batch that all followers have. */
  get floor(): number {
    let floor = this.#options.backlog.last.number;
    for (const { matchNumber } of this.#followers.values()) floor = Math.min(floor, matchNumber);
    return floor;
  }

  /** Updates the set of followers. A new follower is assumed to be up to date until it rejects a frame. */
  setFollowers(ids: readonly number[]): void {
    for (const id of this.#followers.keys()) if (!ids.includes(id)) this.#followers.delete(id);
    const sent = this.#options.backlog.last;
    for (const id of ids)
      if (!this.#followers.has(id))
        this.#followers.set(id, {
          sent,
          matchNumber: 0,
          sentToken: 0,
          ackedToken: 0,
          rewoundToken: 0,
          sentFloor: 0,
          isBlocked: false,
        });
  }

  /**
   * Sends new batches to all followers in one synchronous pass, so that on every connection a message precedes any
   * later write by its publisher.
   */
  flush(): void {
    for (const [id, progress] of this.#followers) this.#sendNewBatches(id, progress);
  }

  /** Sends an empty frame to each follower that may be behind. Returns false if all are up to date. */
  probe(): boolean {
    const { floor } = this;
    const { last } = this.#options.backlog;
    const laggingFollowers = [...this.#followers].filter(
      ([, follower]) => follower.matchNumber < last.number || follower.sentFloor < floor,
    );
    for (const [id, progress] of laggingFollowers) this.#send(id, progress, probeBytes);
    return laggingFollowers.length > 0;
  }

  /** Handles an acknowledgment and sends more. Returns the number of the last batch that the follower has, or 0. */
  acknowledge(from: number, { token, isRejected, position }: Ack): number {
    const progress = this.#followers.get(from);
    if (!progress) return 0;
    progress.isBlocked = false;
    progress.ackedToken = Math.max(progress.ackedToken, token);
    if (!isRejected) progress.matchNumber = Math.max(progress.matchNumber, position.number);
    // Every frame after a lost frame is rejected, but only the first rejection requires a rewind.
    else if (token > progress.rewoundToken) {
      progress.sent = position;
      progress.matchNumber = 0;
      progress.rewoundToken = progress.sentToken;
    }
    this.#sendNewBatches(from, progress);
    return progress.matchNumber;
  }

  /** Resets a follower's progress, because it may have restarted and lost its backlog. */
  onReconnect(id: number): void {
    const progress = this.#followers.get(id);
    if (progress) progress.matchNumber = 0;
  }

  #sendNewBatches(id: number, progress: Progress): void {
    const { backlog, windowBytes } = this.#options;
    while (
      !progress.isBlocked &&
      progress.sentToken - progress.ackedToken < windowBytes &&
      !isSamePosition(progress.sent, backlog.last)
    )
      this.#send(id, progress, frameBytes);
  }

  /** Sends one frame with about `maxBytes` of batches. With 0, the frame is an empty probe. */
  #send(id: number, progress: Progress, maxBytes: number): void {
    const { term, backlog, send } = this.#options;
    const { floor } = this;
    const slice = backlog.slice(progress.sent, maxBytes);
    // Add 1, so that even an empty frame gets a new token.
    const token = slice.batches.reduce((sum, batch) => sum + sizeOf(batch), progress.sentToken + 1);
    const lastNumber = backlog.last.number;
    if (!send(id, { type: FrameType.append, term, token, lastNumber, floor, slice })) {
      progress.isBlocked = true;
      return;
    }
    progress.sent = endOf(slice);
    progress.sentToken = token;
    progress.sentFloor = floor;
  }
}
