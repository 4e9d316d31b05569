import { setFlagsFromString } from 'node:v8';

// Each run creates its closures again, and V8 optimizes them again. With less inlining, this takes a third less CPU
// time.
setFlagsFromString('--max-inlined-bytecode-size-cumulative=100');

/**
 * Waits until all promises that can continue have done so, including callbacks that they have scheduled for the next
 * turn of the event loop.
 *
 * A turn of the real event loop costs more than most steps of a simulation. So it is only awaited if `setImmediate` was
 * called. These calls are counted. The count may be too high, but never too low.
 *
 * Await it once before a run begins. In a callback of the event loop, `nextTick` runs before the promises, so the first
 * step of a run would depend on its caller.
 */
export async function settle(): Promise<void> {
  await new Promise<void>((resolve) => process.nextTick(resolve));
  // Let the process handle other events sometimes.
  if (++settled % turnEvery === 0) await new Promise((resolve) => turn(resolve));
  while (pending > 0) await new Promise((resolve) => turn(resolve));
}

const turnEvery = 1_000;
const turn = globalThis.setImmediate;
let pending = 0;
let settled = 0;

const counting = <Args extends unknown[]>(run: (...args: Args) => void, ...args: Args): NodeJS.Immediate => {
  pending++;
  return turn(() => {
    pending--;
    run(...args);
  });
};
globalThis.setImmediate = Object.assign(counting, turn) as typeof turn;
