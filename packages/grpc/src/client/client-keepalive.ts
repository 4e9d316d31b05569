import type { Clock } from '@dcache/base';
import { KeepaliveWatch } from '../keepalive.js';

/** Interval of the checks in milliseconds. A PING must be answered within this time. */
const tickMs = 5_000;
/** The server gets a PING after this many checks without a byte from it. */
const pingAfter = 3;
/** Interval of the check for a connection that no call has used, in milliseconds. */
const unusedMs = 1_800_000;

export interface KeepaliveTarget {
  hasCalls(): boolean;
  receivedBytes(): number;
  ping(): void;
  /** The server has not answered a PING. */
  onDead(): void;
  onUnused(): void;
}

/**
 * Detects a dead connection. Servers may refuse PINGs on a connection without calls (gRPC proposal A8), so a PING that is
 * due then waits for the next call.
 */
export class ClientKeepalive {
  readonly #clock: Clock;
  readonly #target: KeepaliveTarget;
  readonly #watch = new KeepaliveWatch(tickMs, pingAfter);
  readonly #stopUnusedChecks: () => void;
  /** Undefined while a PING waits for the next call. */
  #cancelTick: (() => void) | undefined;
  #wasUsed = false;
  #isStopped = false;

  constructor(clock: Clock, target: KeepaliveTarget) {
    this.#clock = clock;
    this.#target = target;
    this.#schedule();
    this.#stopUnusedChecks = clock.every(unusedMs, () => {
      if (!this.#wasUsed && !target.hasCalls()) target.onUnused();
      this.#wasUsed = false;
    });
  }

  onCall(): void {
    this.#wasUsed = true;
    if (this.#cancelTick) return;
    this.#target.ping();
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTick?.();
    this.#stopUnusedChecks();
  }

  /** After a pause of this process, timers run first, while the server's reply is still unread in the socket. */
  #schedule(): void {
    this.#cancelTick = this.#clock.after(tickMs, () => setImmediate(() => this.#tick()));
  }

  #tick(): void {
    if (this.#isStopped) return;
    this.#cancelTick = undefined;
    const state = this.#watch.tick(this.#target.receivedBytes(), 0, false);
    if (state === 'dead') this.#target.onDead();
    else if (state === 'alive') this.#schedule();
    else if (this.#target.hasCalls()) this.onCall();
  }
}
