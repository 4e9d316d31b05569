import assert from 'node:assert/strict';
import { once } from 'node:events';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import type * as sim from '../index.ts';
import type { DriverRunOptions, DriverRunResult } from '../nodes/options.ts';

type Simulations = Pick<typeof sim, 'simulateCapacity' | 'simulateDeployment' | 'simulateDriver' | 'simulateFailover'>;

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
export async function apart<Name extends keyof Simulations>(
  name: Name,
  options: Parameters<Simulations[Name]>[0],
): Promise<Awaited<ReturnType<Simulations[Name]>>> {
  const worker = idle ?? new Worker(new URL(import.meta.url));
  idle = undefined;
  worker.ref();
  worker.postMessage({ name, options });
  const [result] = await once(worker, 'message');
  worker.unref();
  idle = worker;
  return result;
}

export const runApart = (options: DriverRunOptions): Promise<DriverRunResult> => apart('simulateDriver', options);

/** Runs the seeds one after the other in a separate thread. */
export async function* runsApart({ seeds, options }: Runs): AsyncGenerator<DriverRunResult, void, undefined> {
  for (const seed of seeds) yield await runApart({ ...options, seed });
}

/** These runs are shorter than the default and have more faults, because there are many of them. */
const short = { durationMs: 15_000, faultEveryMs: 1_000 };

/** Runs seeds that must have no violation. An error contains the command that repeats the run. */
export async function hold(
  count: number,
  options: Omit<DriverRunOptions, 'seed'> = {},
): Promise<DriverRunResult['summary'][]> {
  const summaries: DriverRunResult['summary'][] = [];
  const seeds = Array.from({ length: count }, (_, at) => at + 1);
  for await (const { seed, violation, summary } of runsApart({ seeds, options: { ...short, ...options } })) {
    const what = `seed ${seed} breaks ${violation?.check}: ${violation?.message}`;
    assert.equal(
      violation,
      undefined,
      `${what}; replay: npm run sim -- --driver --options '${JSON.stringify({ ...short, ...options })}' --from ${seed} --seeds 1`,
    );
    assert.equal(summary.counts.get('not judged'), undefined, `seed ${seed}`);
    summaries.push(summary);
  }
  return summaries;
}

export const sum = (
  summaries: readonly DriverRunResult['summary'][],
  name: 'operations' | 'crashes' | 'changes',
): number => summaries.reduce((total, summary) => total + summary[name], 0);

export const counted = (summaries: readonly DriverRunResult['summary'][], event: string): number =>
  summaries.reduce((total, { counts }) => total + (counts.get(event) ?? 0), 0);

if (!isMainThread) {
  const simulations: Simulations = await import('../index.ts');
  parentPort!.on('message', async ({ name, options }) =>
    parentPort!.postMessage(await simulations[name as keyof Simulations](options)),
  );
}
