import { constants } from 'node:os';
import { isatty } from 'node:tty';
import { isMainThread } from 'node:worker_threads';
import { repeatedSignalMs } from 'dcache/embedding/application';

/*
 * Runs functions before the process ends, without a change of how it ends. (docs/design/embedded.md#signals)
 *
 * Our listener of a signal is always the first one, and it is absent while the others run. Many libraries end the process only if their
 * own listener is the last one; if they counted ours, nobody would end it. They send the signal again, and then it arrives here.
 */

/** Orchestrators send SIGTERM, terminals and PM2 SIGINT or SIGHUP, and nodemon SIGUSR2. Windows cannot send the others again. */
const signals: readonly NodeJS.Signals[] =
  process.platform === 'win32' ? ['SIGINT'] : ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR2'];

/** Time limit for all hooks, in milliseconds. It covers the departure from a cluster and the last upload. */
const limitMs = 20_000;
const pollMs = 100;

export interface ExitHook {
  /** The application handles a request to end. It may go on until its host kills it, and then nothing else is called. */
  prepare(): void;
  /** Starts the work in another thread. */
  begin(): void;
  /** Blocks until the work is done, or for this time. Returns whether it is done. */
  wait(ms: number): boolean;
  /** The process ends although the work is not done after this time. */
  giveUp(ms: number): void;
}

const hooks = new Set<ExitHook>();
const emitter: NodeJS.EventEmitter = process;
/** Marks the listeners of all copies of this module, which would otherwise compete for the first place without end. */
const mark = Symbol.for('dcache.embedded.signals');
Object.assign(onSignal, { [mark]: true });

/** Runs `hook` at `process.exit`, after an uncaught exception, and at a signal that ends the process. The result cancels it. */
export function addExitHook(hook: ExitHook): () => void {
  // `onRemoved` runs before the listener of Node.js, which would let a signal kill the process until ours is back.
  if (hooks.add(hook).size === 1)
    emitter.on('exit', fulfil).on('newListener', onAdded).prependListener('removeListener', onRemoved);
  for (const signal of signals) listenFirst(signal);
  return () => {
    if (hooks.delete(hook) && hooks.size === 0) stopListening();
  };
}

function stopListening(): void {
  emitter.off('exit', fulfil).off('newListener', onAdded).off('removeListener', onRemoved);
  for (const signal of signals) emitter.off(signal, onSignal);
}

/** The event comes before the listener is added. */
function onAdded(event: string | symbol, listener: object): void {
  if (!(mark in listener)) queueMicrotask(() => listenFirst(event));
}

function onRemoved(event: string | symbol): void {
  if (emitter.listenerCount(event) === 0) listenFirst(event);
}

function listenFirst(event: string | symbol): void {
  if (hooks.size === 0 || !isMainThread || !signals.includes(event as NodeJS.Signals)) return;
  if (emitter.listeners(event)[0] !== onSignal) emitter.off(event, onSignal).prependListener(event, onSignal);
}

/** The listeners stay meanwhile, so that a repeated signal does not cost the last upload. Only a later Ctrl-C ends the wait. */
function fulfil(): void {
  const all = [...hooks];
  hooks.clear();
  for (const hook of all) hook.begin();
  let waitedMs = 0;
  for (const hook of all) {
    for (; waitedMs < limitMs && !hook.wait(pollMs); waitedMs += pollMs)
      if (waitedMs >= repeatedSignalMs) emitter.off('SIGINT', onSignal);
    if (!hook.wait(0)) hook.giveUp(limitMs);
  }
  stopListening();
}

function onSignal(signal: NodeJS.Signals): void {
  if (emitter.listenerCount(signal) > 1) {
    emitter.off(signal, onSignal);
    queueMicrotask(() => listenFirst(signal));
    if (signal === 'SIGTERM' || signal === 'SIGINT') for (const hook of hooks) hook.prepare();
    return;
  }
  resetTerminal();
  fulfil();
  // The first process of a container ignores a signal for which it has no handler. It would run on without its node.
  if (process.pid === 1) process.exit(128 + constants.signals[signal]);
  process.kill(process.pid, signal);
}

/** Node.js does this in its default handler, which any listener replaces for good. A terminal that has closed gives an error. */
function resetTerminal(): void {
  if (isatty(0) && process.stdin.isRaw) process.stdin.once('error', () => {}).setRawMode(false);
}
