/**
 * The functions of the process when this module was loaded. Fake timers of a test replace the global ones, and must not
 * stop the messages between nodes and the writes to a store.
 */
const { queueMicrotask, setImmediate } = globalThis;
const { nextTick } = process;

/** Calls `run` in the next turn of the event loop. */
export function inNextTurn(run: () => void): void {
  setImmediate(run);
}

/** Calls `run` at the end of this turn of the event loop, after all promises that are settled. */
export function atEndOfTurn(run: () => void): void {
  queueMicrotask(() => nextTick(run));
}

export function afterThisCall(run: () => void): void {
  queueMicrotask(run);
}
