/*
 * The disk holds the previous snapshot, the log and the snapshot in progress. These functions keep their total within
 * three times the size of the state (docs/design/capacity.md#the-volume).
 */

/** The space for the previous snapshot and the log, as a multiple of the size of the state. */
const spaceFactor = 2;
/** A snapshot starts early enough that it needs at most this many bytes for each byte of new log. */
const maxPace = 4;

/**
 * Whether a snapshot must start now in order to finish within the space. `usedBytes` is the size of the previous
 * snapshot and of the log since then.
 */
export function isSpaceRunningOut(stateBytes: number, usedBytes: number): boolean {
  return paceOf(stateBytes, usedBytes) === maxPace;
}

/** Returns how many bytes a snapshot that starts now must write for each byte of new log. */
export function paceOf(stateBytes: number, usedBytes: number): number {
  const roomBytes = spaceFactor * stateBytes - usedBytes;
  return roomBytes > 0 ? Math.min(maxPace, stateBytes / roomBytes) : maxPace;
}
