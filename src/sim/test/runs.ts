import assert from 'node:assert/strict';
import { once } from 'node:events';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { seeds } from '#testing';
import { type Case, enumerate } from '../failover/choices.ts';
import type * as sim from '../index.ts';
import type { DriverRunOptions, DriverRunResult } from '../nodes/options.ts';

type Simulations = Pick<typeof sim, 'simulateCapacity' | 'simulateDeployment' | 'simulateDriver' | 'simulateFailover'>;

type DriverSummary = DriverRunResult['summary'];
type FailoverResult = Awaited<ReturnType<Simulations['simulateFailover']>>;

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
export async function* runsApart(runs: Runs): AsyncGenerator<DriverRunResult, void, undefined> {
  for (const seed of runs.seeds) yield await runApart({ ...runs.options, seed });
}

/** These runs are shorter than the default and have more faults, because there are many of them. */
const short = { durationMs: 15_000, faultEveryMs: 1_000 };

/** Whether the runs so far have covered a situation that their test is meant to cover. */
type Goal<Summary> = (summaries: readonly Summary[]) => boolean;
export type Goals<Summary> = Readonly<Record<string, Goal<Summary>>>;

interface Counts {
  readonly counts: ReadonlyMap<string, number>;
}

/** Returns the goal that at least one run meets a condition. */
export function someRun<Summary>(condition: (summary: Summary) => boolean): Goal<Summary> {
  return (summaries) => summaries.some(condition);
}

/** Returns the goal that each of the first runs meets a condition. */
export function everyRun<Summary>(condition: (summary: Summary) => boolean): Goal<Summary> {
  return (summaries) => summaries.every(condition);
}

/** Returns the goal that a figure exceeds `minimum` on average. It fails if faults become too rare. */
export function onAverage<Name extends string>(name: Name, minimum: number): Goal<Readonly<Record<Name, number>>> {
  return (summaries) => summaries.reduce((total, summary) => total + summary[name], 0) > minimum * summaries.length;
}

/** Returns the goals that each of these events happens more than `minimum` times in an average run. */
export function frequentEvents(minimum: number, ...names: readonly string[]): Goals<Counts> {
  return Object.fromEntries(names.map((name) => [name, (runs) => counted(runs, name) > minimum * runs.length]));
}

/** Returns the goals that each of these events happens. */
export const events = (...names: readonly string[]): Goals<Counts> => frequentEvents(0, ...names);

/** Calls `run` with seeds until the goals are reached and the time of `shares` is used. Returns all summaries. */
export async function explore<Summary>(
  run: (seed: number) => Promise<Summary> | Summary,
  goals: Goals<NoInfer<Summary>> = {},
  shares = 1,
): Promise<Summary[]> {
  const summaries: Summary[] = [];
  const missing = (): string[] => Object.keys(goals).filter((name) => !goals[name]!(summaries));
  for (const seed of seeds({ shares, missing })) summaries.push(await run(seed));
  return summaries;
}

/** Runs one seed of complete nodes, which must have no violation. An error contains the command that repeats the run. */
export async function holdSeed(seed: number, given: Omit<DriverRunOptions, 'seed'>): Promise<DriverSummary> {
  const options = { ...short, ...given };
  const { violation, summary } = await runApart({ ...options, seed });
  const replay = `npm run sim -- --driver --options '${JSON.stringify(options)}' --from ${seed} --seeds 1`;
  assert.equal(
    violation,
    undefined,
    `seed ${seed} breaks ${violation?.check}: ${violation?.message}; replay: ${replay}`,
  );
  assert.equal(summary.counts.get('not judged'), undefined, replay);
  return summary;
}

/** Explores runs of complete nodes, which must have no violation. */
export function hold(
  options: Omit<DriverRunOptions, 'seed'>,
  goals: Goals<DriverSummary> = {},
  shares = 2,
): Promise<DriverSummary[]> {
  return explore((seed) => holdSeed(seed, options), goals, shares);
}

/** Runs one seed of a cluster with a backup, which must have no violation. */
export async function holdFailover(seed: number, episode?: string, given: Case = {}): Promise<FailoverResult> {
  const result = await apart('simulateFailover', { seed, episode, case: given });
  const text = Object.entries(given).map((choice) => choice.join('='));
  const story = episode === undefined ? '' : ` --episode '${episode}' --case '${text}'`;
  const replay = `npm run sim -- --backups${story} --from ${seed} --seeds 1`;
  assert.equal(result.violation, undefined, `${result.violation?.message}; replay: ${replay}`);
  return result;
}

/** Explores an episode. Each seed makes the choices that `given` leaves open. */
export async function holdEpisode(
  episode: string | undefined,
  given: Case = {},
  goals: Goals<FailoverResult['summary']> = {},
  shares = 1,
): Promise<void> {
  await explore(async (seed: number) => (await holdFailover(seed, episode, given)).summary, goals, shares);
}

/** Runs an episode once for each combination of the `varied` choices. */
export async function holdEachCase(episode: string, given: Case, varied: readonly string[]): Promise<void> {
  let seed = 0;
  await enumerate(async (each) => {
    const { choices } = await holdFailover(++seed, episode, each);
    return choices.filter(({ name }) => varied.includes(name));
  }, given);
}

export const counted = (summaries: readonly Counts[], event: string): number =>
  summaries.reduce((total, { counts }) => total + (counts.get(event) ?? 0), 0);

if (!isMainThread) {
  const simulations: Simulations = await import('../index.ts');
  parentPort!.on('message', async ({ name, options }) =>
    parentPort!.postMessage(await simulations[name as keyof Simulations](options)),
  );
}
