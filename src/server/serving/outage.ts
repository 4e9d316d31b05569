import type { Clock } from '#base';
import type { ResolvedOptions } from '../config/settings/options.ts';

/** Time allowed for restoring a backup, in milliseconds. */
const restoreMs = 40_000;
/** A longer gap between checks means that the process was paused, which causes pending commands to time out. */
const pauseThresholdMs = 3_000;

/** How long the clients of an embedded node wait for it before they get errors, in milliseconds. */
export function maxOutageMs({ backupTakeoverMs }: Pick<ResolvedOptions, 'backupTakeoverMs'>): number {
  return 2 * backupTakeoverMs + restoreMs;
}

/** A node's view of its leader. */
interface LeaderView {
  /** The leader's Raft ID, or 0 if there is none. */
  leader(): number;
  /** Whether the node can serve through a connection to the leader. Dials the leader if necessary. */
  isUp(): boolean;
}

/**
 * Returns a function that tells whether an embedded node is in a transient outage, as opposed to a lasting outage or an
 * error that a retry would not fix. Call it every second, and whenever the leader, a connection or the state changes.
 */
export function trackOutage(
  node: LeaderView,
  settings: Pick<ResolvedOptions, 'backupTakeoverMs' | 'requestTimeoutMs'>,
  clock: Pick<Clock, 'monotonicMs'>,
): () => boolean {
  let lastLeader = 0;
  let wasUp = false;
  let checkedAtMs = 0;
  /** When the last outage began or ended, the leader changed, or the process resumed after a pause. */
  let changedAtMs = Number.NEGATIVE_INFINITY;
  return () => {
    const leader = node.leader();
    const isUp = node.isUp();
    const nowMs = clock.monotonicMs();
    const wasPaused = nowMs - checkedAtMs > pauseThresholdMs;
    if (isUp !== wasUp || (isUp && (leader !== lastLeader || wasPaused))) changedAtMs = nowMs;
    checkedAtMs = nowMs;
    wasUp = isUp;
    if (leader !== 0) lastLeader = leader;
    // Allow extra time after the outage: a command sent to the previous leader fails only when it times out.
    return nowMs - changedAtMs < (isUp ? 2 * settings.requestTimeoutMs : maxOutageMs(settings));
  };
}
