import type { Clock } from '#base';
import type { Group } from '../group/group.ts';
import type { ResolvedOptions } from '../settings/options.ts';

/** Time allowed for restoring a backup, in milliseconds. */
const restoreMs = 40_000;
/** A longer gap between updates means that the process was paused, which causes pending commands to time out. */
const pauseThresholdMs = 3_000;

/** How long the clients of an embedded node wait for it before they get errors, in milliseconds. */
export function maxOutageMs({ backupTakeoverMs }: Pick<ResolvedOptions, 'backupTakeoverMs'>): number {
  return 2 * backupTakeoverMs + restoreMs;
}

/**
 * Detects whether an embedded node is in a transient outage, as opposed to a lasting outage or an error that a retry
 * would not fix.
 */
export class Outage {
  readonly #group: Group;
  readonly #settings: ResolvedOptions;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #isAvailable: () => boolean;
  /** The Raft ID of the last known leader, or 0 if there has been none. */
  #lastLeader = 0;
  #isDown = true;
  #updatedAtMs = 0;
  /** When the last outage began or ended, the leader changed, or the process resumed after a pause. */
  #changedAtMs = Number.NEGATIVE_INFINITY;

  constructor(group: Group, settings: ResolvedOptions, clock: Pick<Clock, 'monotonicMs'>, isAvailable: () => boolean) {
    this.#group = group;
    this.#settings = settings;
    this.#clock = clock;
    this.#isAvailable = isAvailable;
  }

  /** Updates the state, and returns whether errors are likely to be temporary. */
  checkTransient(): boolean {
    this.update();
    // Allow extra time after the outage: a command sent to the previous leader fails only when it times out.
    const limitMs = this.#isDown ? maxOutageMs(this.#settings) : 2 * this.#settings.requestTimeoutMs;
    return this.#clock.monotonicMs() - this.#changedAtMs < limitMs;
  }

  /**
   * Records whether an outage has begun or ended, and dials the leader if it is not connected. Call this every second,
   * and whenever the leader, a connection or the availability of the node changes.
   */
  update(): void {
    const leader = this.#group.log.leader();
    const isDown = !this.#isAvailable() || !this.#group.ensureLeaderConnected();
    const hasChanged = isDown !== this.#isDown || (!isDown && leader !== this.#lastLeader);
    const nowMs = this.#clock.monotonicMs();
    const wasPaused = !isDown && nowMs - this.#updatedAtMs > pauseThresholdMs;
    if (hasChanged || wasPaused) this.#changedAtMs = nowMs;
    this.#updatedAtMs = nowMs;
    this.#isDown = isDown;
    if (leader !== 0) this.#lastLeader = leader;
  }
}
