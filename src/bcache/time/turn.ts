import { realTimers } from '#base';

// The fake timers of a test must not stall replication or second-tier writes.
const { nextTick, queueMicrotask, setImmediate } = realTimers;

/** Calls `run` in the next turn of the event loop. */
export function inNextTurn(run: () => void): void {
  setImmediate(run);
}

/** Calls `run` at the end of this turn of the event loop, after pending promise callbacks. */
export function atEndOfTurn(run: () => void): void {
  queueMicrotask(() => nextTick(run));
}

export function inMicrotask(run: () => void): void {
  queueMicrotask(run);
}
