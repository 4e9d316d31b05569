import { constants } from 'node:os';
import { isMainThread } from 'node:worker_threads';

/*
 * Runs functions before the process ends, without a change of how it ends. (ADR 140)
 *
 * The listener for a signal exists only while the application has none. So the application and its libraries count the same listeners
 * as without this module. Many of them send the signal again when their own listener is the last one, and then it arrives here.
 */

/** Orchestrators send SIGTERM, terminals and PM2 SIGINT or SIGHUP, and nodemon SIGUSR2. Windows cannot send the others again. */
const signals: readonly NodeJS.Signals[] =
  process.platform === 'win32' ? ['SIGINT'] : ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR2'];

/** Starts some work, and returns the function that blocks until it is done. */
export type Wish = () => () => void;

const wishes = new Set<Wish>();
const emitter: NodeJS.EventEmitter = process;

/** Runs `wish` at `process.exit`, after an uncaught exception, and at a signal that ends the process. The result cancels it. */
export function beforeEnd(wish: Wish): () => void {
  if (wishes.add(wish).size === 1) emitter.on('exit', fulfil).on('newListener', onAdded).on('removeListener', adapt);
  for (const signal of signals) adapt(signal);
  return () => forget(wish);
}

function forget(wish: Wish): void {
  if (!wishes.delete(wish) || wishes.size > 0) return;
  emitter.off('exit', fulfil).off('newListener', onAdded).off('removeListener', adapt);
  for (const signal of signals) emitter.off(signal, onSignal);
}

/** The event comes before the listener is added. */
function onAdded(event: string | symbol): void {
  queueMicrotask(() => adapt(event));
}

function adapt(event: string | symbol): void {
  if (wishes.size === 0 || !isMainThread || !signals.includes(event as NodeJS.Signals)) return;
  const count = emitter.listenerCount(event);
  if (count === 0) emitter.on(event, onSignal);
  else if (count > 1) emitter.off(event, onSignal);
}

/** Without listeners meanwhile, so that a second signal ends the process at once. */
function fulfil(): void {
  const all = [...wishes];
  for (const wish of all) forget(wish);
  for (const wait of all.map((wish) => wish())) wait();
}

function onSignal(signal: NodeJS.Signals): void {
  fulfil();
  // The first process of a container ignores a signal for which it has no handler. It would run on without its node.
  if (process.pid === 1) process.exit(128 + constants.signals[signal]);
  process.kill(process.pid, signal);
}
