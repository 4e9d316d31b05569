import { once } from 'node:events';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import type { DriverRunOptions, DriverRunResult } from './options.js';
import { simulateDriver } from './run.js';

/** The common options of several runs, and their seeds. */
interface Runs {
  readonly seeds: readonly number[];
  readonly options: Omit<DriverRunOptions, 'seed'>;
}

/** The thread of the last run. It is used again, because a new one must optimize all code again. */
let idle: Worker | undefined;

/**
 * Runs a simulation in a separate thread. The test runner tracks each promise of its own thread, which would double the
 * time of a simulation.
 */
export async function runApart(options: DriverRunOptions): Promise<DriverRunResult> {
  const worker = idle ?? new Worker(new URL(import.meta.url));
  idle = undefined;
  worker.ref();
  worker.postMessage(options);
  const [result] = await once(worker, 'message');
  worker.unref();
  idle = worker;
  return result;
}

/** Runs the seeds one after the other in a separate thread. */
export async function* runsApart({ seeds, options }: Runs): AsyncGenerator<DriverRunResult, void, undefined> {
  for (const seed of seeds) yield await runApart({ ...options, seed });
}

if (!isMainThread) parentPort!.on('message', async (options) => parentPort!.postMessage(await simulateDriver(options)));
