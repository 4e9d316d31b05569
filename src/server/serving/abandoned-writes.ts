import { type Caller, type Clock, type Logger, pause } from '#base';
import { DcacheError } from '#protocol/commands';

/** An outage is at least this long without a leader, or with the process paused. */
const minOutageMs = 1_000;
/** The interval of the timer that detects pauses. An idle node wakes up this often anyway. */
const tickMs = 400;
/** A client that disconnects within this time never meant to wait for its reply. */
const minWaitMs = 50;
/** A connection that is accepted this soon after a pause may have been waiting in the listen backlog. */
const backlogMs = 250;
/** TCP doubles its retransmission delay up to this limit. */
const maxRetransmissionMs = 120_000;
/** How long a write is held for a disconnect to arrive. The hold repeats while much input is arriving. */
const holdMs = 100;
const maxHolds = 10;
const minBacklogBytes = 65_536;

export interface AbandonedWritesOptions {
  /** Whether a client that gives up can write through another node. If not, no write is dropped. */
  readonly hasOtherNodes: () => boolean;
  /** The total size of the writes that are waiting on this node. */
  readonly pendingBytes: () => number;
  /** Returns the CPU time of the process, which distinguishes a pause from long work. Default: always 0. */
  readonly cpuMs?: (() => number) | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Drops a write that an outage has delayed, if its client has given up. The client may have written a newer value
 * through another node, which this write would undo (docs/design/membership.md#abandoned-writes).
 *
 * If this node was paused or unreachable, it sees input late, and a disconnect even later. For a while, it then holds
 * the first write of each older connection until a disconnect has had time to arrive. See also `holdInput`.
 */
export class AbandonedWrites {
  /** The number of dropped writes. A batch of pipelined commands counts once. */
  count = 0;
  readonly #options: AbandonedWritesOptions;
  #stopTimer: (() => void) | undefined;
  /** Infinite while the timer is not running. */
  #tickedAtMs = Number.POSITIVE_INFINITY;
  /** The CPU time at the last tick, and its increase in the interval before. */
  #cpu = { totalMs: 0, lastIntervalMs: 0 };
  #loggedCount = 0;
  #holdCount = 0;
  /** Set while the node has no leader. */
  #downSinceMs: number | undefined;
  /** When the last outage ended. */
  #recoveredAtMs = Number.NEGATIVE_INFINITY;
  /** From `sinceMs` until `untilMs`, input may arrive late on the connections last checked before `checkedBeforeMs`. */
  #lateInput = { sinceMs: 0, untilMs: Number.NEGATIVE_INFINITY, checkedBeforeMs: 0 };

  constructor(options: AbandonedWritesOptions) {
    this.#options = options;
  }

  /** Whether a hold is waiting for a disconnect. The node must then keep reading from its clients. */
  get isHolding(): boolean {
    return this.#holdCount > 0;
  }

  /** Starts detecting pauses. */
  start(): void {
    if (this.#stopTimer) return;
    const { clock, cpuMs } = this.#options;
    this.#tickedAtMs = clock.monotonicMs();
    this.#cpu.totalMs = cpuMs?.() ?? 0;
    this.#stopTimer = clock.every(tickMs, () => this.#tick());
  }

  stop(): void {
    this.#stopTimer?.();
    this.#stopTimer = undefined;
    this.#tickedAtMs = Number.POSITIVE_INFINITY;
  }

  /** Call when writes can no longer be sent. `silentMs` is how long it took to detect that. */
  onDown(silentMs = 0): void {
    this.#downSinceMs ??= this.#options.clock.monotonicMs() - silentMs;
  }

  /** Call when writes can be sent again. Set `wasUnreachable` if clients may not have reached this node meanwhile. */
  onUp(wasUnreachable: boolean): void {
    const sinceMs = this.#downSinceMs;
    const nowMs = this.#options.clock.monotonicMs();
    this.#downSinceMs = undefined;
    if (sinceMs === undefined || nowMs - sinceMs < minOutageMs) return;
    this.#recoveredAtMs = nowMs;
    if (wasUnreachable) this.#expectLateInput(sinceMs, nowMs, sinceMs);
  }

  /**
   * Call before each attempt to send a write that was submitted at `submittedAtMs`. Returns undefined if it may be sent
   * now. Otherwise, returns a promise that resolves when the attempt should start again, or rejects to drop the write.
   */
  screen(caller: Caller | undefined, submittedAtMs: number): Promise<void> | undefined {
    if (!caller) return undefined;
    const sentAtMs = caller.sentAtMs ?? submittedAtMs;
    const mayBeLate = this.#checkLate(caller, sentAtMs);
    const isDelayed = sentAtMs <= this.#recoveredAtMs;
    if (!(mayBeLate || isDelayed) || !this.#options.hasOtherNodes()) return undefined;
    const { leftAtMs } = caller;
    if (leftAtMs === undefined) return mayBeLate ? this.#hold(caller) : undefined;
    // If input arrives late, a request and a disconnect arrive together however long the client has waited.
    const hasGivenUp = leftAtMs - sentAtMs >= minWaitMs || (mayBeLate && leftAtMs >= this.#lateInput.sinceMs);
    if (!hasGivenUp) return undefined;
    this.count++;
    return Promise.reject(
      new DcacheError('no-leader', 'the client left while an outage delayed this write; nothing was done'),
    );
  }

  /**
   * Call when input arrives on an idle connection. If it returns a promise, run no command until that resolves. This
   * checks the connection before its first reply, so that a client that has been served since the outage can write
   * without waiting. A reply alone would prove nothing, because an abandoned write can arrive just after a late read.
   */
  holdInput(caller: Caller): Promise<void> | undefined {
    return this.#checkLate(caller) && this.#options.hasOtherNodes() ? this.#hold(caller) : undefined;
  }

  /** Whether input that arrived at `arrivedAtMs`, by default now, may have been sent during an outage. */
  #checkLate(caller: Caller, arrivedAtMs?: number): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    // After a pause, sockets may be read before timers run.
    if (nowMs - this.#tickedAtMs >= tickMs + minOutageMs) this.#tick();
    return (arrivedAtMs ?? nowMs) < this.#lateInput.untilMs && caller.checkedAtMs < this.#lateInput.checkedBeforeMs;
  }

  /** Waits until the client has left, or its backlog has been read and no disconnect has followed. */
  async #hold(caller: Caller): Promise<void> {
    const { clock, pendingBytes } = this.#options;
    const readAhead = (): number => caller.readAhead?.() ?? pendingBytes();
    for (let holds = 0; holds < maxHolds; holds++) {
      const bytes = readAhead();
      this.#holdCount++;
      await pause(clock, holdMs);
      // On a busy node, the timer can fire before the sockets have been read.
      await new Promise(setImmediate);
      this.#holdCount--;
      if (caller.leftAtMs !== undefined) return;
      if (readAhead() - bytes < minBacklogBytes) break;
    }
    caller.checkedAtMs = Math.max(clock.monotonicMs(), this.#lateInput.checkedBeforeMs);
  }

  #expectLateInput(sinceMs: number, nowMs: number, checkedBeforeMs: number): void {
    const earlier = this.#lateInput;
    this.#lateInput = {
      sinceMs: earlier.untilMs > sinceMs ? Math.min(earlier.sinceMs, sinceMs) : sinceMs,
      // The next retransmission can take as long as the outage did, and the outage began before it was detected.
      untilMs: Math.max(earlier.untilMs, nowMs + Math.min(2 * (nowMs - sinceMs), maxRetransmissionMs)),
      checkedBeforeMs: Math.max(earlier.checkedBeforeMs, checkedBeforeMs),
    };
  }

  /** Detects a pause since the last tick, and logs the writes that were dropped. */
  #tick(): void {
    const { clock, cpuMs, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    const elapsedMs = nowMs - this.#tickedAtMs;
    const totalMs = cpuMs?.() ?? 0;
    const usedMs = totalMs - this.#cpu.totalMs;
    const wasWorking = usedMs - this.#cpu.lastIntervalMs > elapsedMs / 4;
    if (elapsedMs >= tickMs + minOutageMs && !wasWorking) {
      this.#recoveredAtMs = nowMs;
      this.#expectLateInput(this.#tickedAtMs, nowMs, nowMs + backlogMs);
    }
    this.#tickedAtMs = nowMs;
    this.#cpu = { totalMs, lastIntervalMs: usedMs * Math.min(1, tickMs / elapsedMs) };
    if (this.count === this.#loggedCount) return;
    logger.warn({ writes: this.count - this.#loggedCount }, 'dropped writes that their clients abandoned in an outage');
    this.#loggedCount = this.count;
  }
}
