/**
 * Timers and clocks that the fake timers of an application's tests do not replace. Use them for work that waits for the
 * real world, such as a socket or the next turn of the event loop (docs/design/protocols.md#fake-timers).
 */
import { performance } from 'node:perf_hooks';
import { scheduler } from 'node:timers/promises';
import { runInNewContext, runInThisContext } from 'node:vm';

/** Jest runs a test with other globals, and replaces only those. */
const host: typeof globalThis = runInThisContext('globalThis');

/** Whether a timer function comes from Sinon (which Jest and Vitest use), from `jest.fn` or from `node:test`. */
export function isFakeTimer(timer: { readonly name: string }): boolean {
  return 'clock' in timer || '_isMockFunction' in timer || timer.name.startsWith('bound #');
}

/**
 * Returns the original function, even if a test has replaced it before this module was loaded. Sinon's clock keeps it.
 * `node:test` hides it, so the result is then `fallback`, which by default calls whichever function is installed.
 */
function original<Owner, Name extends keyof Owner & string>(
  owner: Owner,
  name: Name,
  fallback: unknown = (...args: unknown[]) => (owner[name] as (...args: unknown[]) => unknown)(...args),
): Owner[Name] {
  const current = owner[name] as { readonly name: string; readonly clock?: Record<string, unknown> };
  return (isFakeTimer(current) ? (current.clock?.[`_${name}`] ?? fallback) : current) as Owner[Name];
}

/** The immediates of `yieldThen` that have not run, and were not cleared. */
const pendingYields = new Set<object>();

/** Replaces `setImmediate` with `scheduler.yield`, which no test library fakes. */
function yieldThen(run: (...args: unknown[]) => void, ...args: unknown[]): object {
  const immediate = { ref: () => immediate, unref: () => immediate };
  pendingYields.add(immediate);
  void scheduler.yield().then(() => pendingYields.delete(immediate) && run(...args));
  return immediate;
}

type TimerName = `${'set' | 'clear'}${'Timeout' | 'Interval' | 'Immediate'}` | 'queueMicrotask';

export const realTimers: Pick<typeof globalThis, TimerName> & Pick<NodeJS.Process, 'nextTick'> = {
  setTimeout: original(host, 'setTimeout'),
  clearTimeout: original(host, 'clearTimeout'),
  setInterval: original(host, 'setInterval'),
  clearInterval: original(host, 'clearInterval'),
  setImmediate: original(host, 'setImmediate', yieldThen),
  clearImmediate: original(host, 'clearImmediate', (immediate: object) => pendingYields.delete(immediate)),
  queueMicrotask: original(host, 'queueMicrotask'),
  nextTick: original(host.process, 'nextTick'),
};

/** Fake timers replace the object's method, but not the prototype's. In Bun, only the object has the method. */
export const realMonotonicMs: () => number = (Object.getPrototypeOf(performance).now ?? performance.now).bind(
  performance,
);

/** A new context has an original `Date`, but creating one takes a millisecond. */
export const realWallMs: () => number = /^function now\(\) {\s+\[native code]/.test(String(host.Date.now))
  ? host.Date.now
  : runInNewContext('Date.now');
