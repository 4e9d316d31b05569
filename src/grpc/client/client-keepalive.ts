import { type Clock, realTimers } from '#base';

/** The server gets a PING after this time without a reply, in milliseconds. */
const initialIdleMs = 15_000;
/** Servers must accept a PING every two hours (gRPC proposal A8). */
const maxIdleMs = 7_200_000;
/** Time limit for any reply after a PING, in milliseconds. */
const replyTimeoutMs = 5_000;
/** Interval of the check for a connection that no call has used, in milliseconds. */
const unusedCheckIntervalMs = 1_800_000;

/** The idle time before a PING, shared by all connections to one server. */
export class PingInterval {
  ms: number = initialIdleMs;
}

export interface KeepaliveTarget {
  hasCalls(): boolean;
  ping(): void;
  /** Called if the server does not respond to a PING. */
  onDead(): void;
  /** Called if no call has used the connection for a whole check interval. */
  onUnused(): void;
}

/**
 * Detects a dead connection, and reports a connection that no call has used for a long time. Servers may reject PINGs
 * on a connection that has no calls (gRPC proposal A8), so an idle connection delays its PING until the next call.
 */
export class ClientKeepalive {
  readonly #clock: Clock;
  readonly #target: KeepaliveTarget;
  readonly #interval: PingInterval;
  readonly #idleBeforePingMs: number;
  readonly #stopUnusedChecks: () => void;
  /** Cancels the scheduled check. Undefined while checks are suspended until the next call. */
  #cancelCheck: (() => void) | undefined;
  #lastReplyAtMs: number;
  #isAwaitingReply = false;
  #wasUsed = false;

  constructor(clock: Clock, target: KeepaliveTarget, interval: PingInterval = new PingInterval()) {
    this.#interval = interval;
    this.#idleBeforePingMs = interval.ms;
    this.#clock = clock;
    this.#target = target;
    this.#lastReplyAtMs = clock.monotonicMs();
    this.#stopUnusedChecks = clock.every(unusedCheckIntervalMs, () => {
      if (!this.#wasUsed && !target.hasCalls()) target.onUnused();
      this.#wasUsed = false;
    });
  }

  /** Call when a call starts. Resumes the checks, and sends a PING if one is overdue. */
  onCall(nowMs: number): void {
    this.#wasUsed = true;
    if (this.#isAwaitingReply) return;
    const isSuspended = !this.#cancelCheck;
    const isPingDue = nowMs - this.#lastReplyAtMs >= this.#idleBeforePingMs;
    if (isSuspended || isPingDue) this.#pingOrWait(nowMs);
  }

  /**
   * Call when the server sends anything except its own PING. Such a PING does not prove that the server still receives
   * this client's data.
   */
  onReply(): void {
    this.#lastReplyAtMs = this.#clock.monotonicMs();
    this.#isAwaitingReply = false;
  }

  /** Doubles the interval for new connections (gRPC proposal A8). */
  onTooManyPings(): void {
    this.#interval.ms = Math.max(this.#interval.ms, Math.min(maxIdleMs, this.#idleBeforePingMs * 2));
  }

  stop(): void {
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
    this.#stopUnusedChecks();
  }

  /** Sends a PING if one is due, and schedules the next check. */
  #pingOrWait(nowMs: number): void {
    const remainingMs = this.#lastReplyAtMs + this.#idleBeforePingMs - nowMs;
    this.#isAwaitingReply = remainingMs <= 0;
    if (this.#isAwaitingReply) this.#target.ping();
    this.#cancelCheck?.();
    // Defer the check, because after a process pause, timers run before the server's reply is read from the socket.
    const cancel = this.#clock.after(this.#isAwaitingReply ? replyTimeoutMs : remainingMs, () =>
      realTimers.setImmediate(() => {
        // Skip a check that was cancelled or replaced in the meantime.
        if (this.#cancelCheck === cancel) this.#check();
      }),
    );
    this.#cancelCheck = cancel;
  }

  #check(): void {
    this.#cancelCheck = undefined;
    if (this.#isAwaitingReply) this.#target.onDead();
    else if (this.#target.hasCalls()) this.#pingOrWait(this.#clock.monotonicMs());
  }
}
