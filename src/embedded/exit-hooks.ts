import { constants } from 'node:os';
import { isatty } from 'node:tty';
import { isMainThread } from 'node:worker_threads';
import { repeatedSignalMs } from '#server/embedding/application';

/*
 * Runs functions before the process ends, without changing how it ends. (docs/design/embedded.md#signals)
 *
 * Our signal listener always runs first, and removes itself while the other listeners run. Many libraries exit only if
 * their listener is the only one left, so if they saw ours, nothing would end the process. They exit by re-raising the
 * signal, which then arrives here.
 */

/**
 * Orchestrators send SIGTERM, terminals and PM2 send SIGINT or SIGHUP, and nodemon sends SIGUSR2. Windows can re-raise
 * only SIGINT.
 */
const signals: readonly NodeJS.Signals[] =
  process.platform === 'win32' ? ['SIGINT'] : ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR2'];

/** The total timeout for all hooks, which must allow for leaving a cluster and for the final backup upload. */
const hookTimeoutMs = 20_000;
const pollMs = 100;

export interface ExitHook {
  /**
   * Called when the application handles a termination signal itself. If it is then killed, no other method is called.
   */
  prepare(): void;
  /** Starts the work in another thread. */
  begin(): void;
  /** Blocks until the work is done or `ms` has elapsed. Returns whether it is done. */
  wait(ms: number): boolean;
  /** Called if the work is still unfinished after `ms` and the process is about to exit anyway. */
  giveUp(ms: number): void;
}

const hooks = new Set<ExitHook>();
const emitter: NodeJS.EventEmitter = process;
/** Marks the listeners of every copy of this module, which would otherwise compete endlessly for first place. */
const listenerMarker = Symbol.for('dcache.embedded.signals');
Object.assign(onSignal, { [listenerMarker]: true });

/** Runs `hook` on `process.exit`, an uncaught exception or a fatal signal. Returns a function that removes the hook. */
export function addExitHook(hook: ExitHook): () => void {
  hooks.add(hook);
  // Prepend the removal listener, or Node.js's own would restore the default signal action before ours is re-added.
  if (hooks.size === 1)
    emitter
      .on('exit', runHooks)
      .on('newListener', onListenerAdded)
      .prependListener('removeListener', onListenerRemoved);
  for (const signal of signals) listenFirst(signal);
  return () => {
    if (hooks.delete(hook) && hooks.size === 0) stopListening();
  };
}

function stopListening(): void {
  emitter.off('exit', runHooks).off('newListener', onListenerAdded).off('removeListener', onListenerRemoved);
  for (const signal of signals) emitter.off(signal, onSignal);
}

/** Moves our listener back to the front. This is deferred, because `newListener` fires before the listener is added. */
function onListenerAdded(event: string | symbol, listener: object): void {
  if (!(listenerMarker in listener)) queueMicrotask(() => listenFirst(event));
}

/** Restores our listener as soon as the last other one is removed, so that a re-raised signal still runs the hooks. */
function onListenerRemoved(event: string | symbol): void {
  if (emitter.listenerCount(event) === 0) listenFirst(event);
}

/** Makes `onSignal` the first listener, if `event` is one of our signals. */
function listenFirst(event: string | symbol): void {
  if (hooks.size === 0 || !isMainThread || !signals.includes(event as NodeJS.Signals)) return;
  if (emitter.listeners(event)[0] !== onSignal) emitter.off(event, onSignal).prependListener(event, onSignal);
}

/**
 * Runs all hooks and blocks until they finish. The signal listeners stay installed, so that a repeated signal cannot
 * abort the final upload. Only a later Ctrl-C ends the wait.
 */
function runHooks(): void {
  const pendingHooks = [...hooks];
  hooks.clear();
  for (const hook of pendingHooks) hook.begin();
  let waitedMs = 0;
  for (const hook of pendingHooks) {
    while (waitedMs < hookTimeoutMs && !hook.wait(pollMs)) {
      // By now, a SIGINT is a new Ctrl-C rather than a duplicate of the first, so let it kill the process.
      if (waitedMs >= repeatedSignalMs) emitter.off('SIGINT', onSignal);
      waitedMs += pollMs;
    }
    if (!hook.wait(0)) hook.giveUp(hookTimeoutMs);
  }
  stopListening();
}

function onSignal(signal: NodeJS.Signals): void {
  if (emitter.listenerCount(signal) > 1) {
    // The application has its own listener, which decides whether the process exits.
    emitter.off(signal, onSignal);
    queueMicrotask(() => listenFirst(signal));
    if (signal === 'SIGTERM' || signal === 'SIGINT') for (const hook of hooks) hook.prepare();
    return;
  }
  resetTerminal();
  runHooks();
  // PID 1 ignores signals for which it has no handler, so it would keep running without its node.
  // Exit with the code that a shell reports for this signal.
  if (process.pid === 1) process.exit(128 + constants.signals[signal]);
  process.kill(process.pid, signal);
}

/**
 * Leaves raw mode, as Node.js's default signal handler would if no listener had replaced it. Ignores the error from a
 * closed terminal.
 */
function resetTerminal(): void {
  if (isatty(0) && process.stdin.isRaw) process.stdin.once('error', () => {}).setRawMode(false);
}
