/*
 * Controls how often an idle node wakes up. Each wake-up handles several ticks, and a leader sends one heartbeat for
 * all of them. The intervals are derived from the election timeout. With the defaults:
 *
 *     idle for 1 s ("quiet")      every 200 ms, or every second for the only member of a cluster
 *     idle for 5 s ("resting")    every 400 ms, or every second for the only member of a cluster
 *
 * Followers measure their timeouts from the last heartbeat, so less frequent heartbeats do not delay elections.
 */

/** Number of ticks without activity after which a node is quiet. */
export const quietAfterTicks = 20;
/** Number of further idle wake-ups after which the node slows down to `restingIntervalTimeouts`. */
const restingAfterWakeUps = 20;
/** This and the next two constants are wake-up intervals, in election timeouts. */
const quietIntervalTimeouts = 0.4;
/**
 * Must be less than one election timeout, because a leader has to hear from a quorum within that time. Connected
 * followers wait for more than two timeouts.
 */
const restingIntervalTimeouts = 0.8;
const aloneIntervalTimeouts = 2;
/** A follower resumes normal ticking if its leader has been silent for this fraction of an election timeout. */
export const overdueFraction = 0.9;

export interface IdleState {
  readonly electionTicks: number;
  /** Number of consecutive wake-ups without activity. */
  readonly quietCalls: number;
  /** Whether this node leads a cluster without other members. */
  readonly isAlone: boolean;
  /** Whether this node is the leader, and a member has not responded to the last heartbeat. */
  readonly isMissingResponse: boolean;
}

/** The number of ticks until a quiet node wakes up again. */
export function ticksUntilWakeUp({ electionTicks, quietCalls, isAlone, isMissingResponse }: IdleState): number {
  const isResting = quietCalls >= quietAfterTicks + restingAfterWakeUps && !isMissingResponse;
  const clusterIntervalTimeouts = isResting ? restingIntervalTimeouts : quietIntervalTimeouts;
  const intervalTimeouts = isAlone ? aloneIntervalTimeouts : clusterIntervalTimeouts;
  return Math.max(1, Math.floor(intervalTimeouts * electionTicks));
}
