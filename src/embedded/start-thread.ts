import { Worker, type WorkerOptions } from 'node:worker_threads';

/**
 * Starts the worker thread. In the published package, `scripts/build/bundle-embedded.mjs` replaces this module with a
 * version that inlines the thread's code.
 */
export function startThread(options: WorkerOptions): Worker {
  return new Worker(new URL('./thread.ts', import.meta.url), options);
}
