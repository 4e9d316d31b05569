/**
 * Runs a cluster of real processes while faults happen: `npm run chaos -- --minutes 2 --mode memory --seed 1`. The seed
 * determines the faults and the commands of the clients. Their timing depends on the machine, so that a run cannot be
 * replayed.
 *
 * Read next: `faults.ts` (faults), `workload.ts` (clients), `network.ts`.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '#base';
import { judgeCache, SearchLimitError } from '#sim';
import { Arena } from './arena.ts';
import { type Fault, faults } from './faults.ts';
import { Machine } from './machine.ts';
import { Network } from './network.ts';
import { Outages } from './outages.ts';
import { Pipelines } from './pipelines.ts';
import { Watchers } from './watchers.ts';
import { isCounter, Workload } from './workload.ts';

interface Options {
  readonly minutes: number;
  readonly isDurable: boolean;
  readonly seed: number;
}

function readOptions(): Options {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '2' },
      mode: { type: 'string', default: 'memory' },
      seed: { type: 'string', default: '1' },
    },
  });
  const [minutes, seed] = [Number(values.minutes), Number(values.seed)];
  if (!(minutes > 0 && minutes <= 600)) throw new TypeError(`--minutes takes 0.1 to 600, got ${values.minutes}`);
  if (values.mode !== 'memory' && values.mode !== 'durable')
    throw new TypeError(`--mode takes memory or durable, got ${values.mode}`);
  if (!Number.isSafeInteger(seed) || seed < 0)
    throw new TypeError(`--seed takes an integer from 0, got ${values.seed}`);
  return { minutes, isDurable: values.mode === 'durable', seed };
}

/** Yields all faults in random order, again and again. */
function* deck(all: readonly Fault[], random: SeededRandom): Generator<Fault> {
  for (;;) {
    const left = [...all];
    while (left.length > 0) yield left.splice(random.below(left.length), 1)[0]!;
  }
}

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

async function run({ minutes, isDurable, seed }: Options, folder: string): Promise<boolean> {
  const random = new SeededRandom(seed);
  const network = await Network.create();
  const machines: Machine[] = [];
  let failure: string | undefined;
  for (let number = 1; number <= 4; number++) {
    const machine = new Machine(`node${number}`, await network.addHost(), isDurable ? folder : undefined);
    machine.onFailure = (message) => {
      failure ??= message;
    };
    machines.push(machine);
  }
  const arena = new Arena(network, machines.slice(0, 3), machines[3]!, random);
  const workload = new Workload(machines, new SeededRandom(seed + 1));
  const pipelines = new Pipelines(machines, new SeededRandom(seed + 2), () => workload.register());
  arena.onLoss = () => {
    workload.lose();
    pipelines.lose();
  };
  const watchers = new Watchers(arena.machines);
  const outages = new Outages();
  const mode = isDurable ? 'durable' : 'memory';
  const possible = faults.filter(({ only = mode }) => only === mode);
  try {
    await arena.begin();
    const startMs = performance.now();
    workload.start();
    pipelines.start();
    watchers.start();
    const order = deck(possible, random);
    while (performance.now() - startMs < minutes * 60_000 && failure === undefined) {
      pipelines.calmSinceMs = performance.now();
      await sleep(500 + random.below(1_500));
      pipelines.calmSinceMs = undefined;
      const { name, make } = order.next().value!;
      console.log(`${((performance.now() - startMs) / 1_000).toFixed(1).padStart(7)} s  ${name}`);
      const fromMs = performance.now();
      const end = await make(arena);
      await sleep(random.below(5_000));
      await end();
      await arena.whole();
      outages.add(name, fromMs, performance.now());
    }
    await Promise.all([workload.stop(), pipelines.stop()]);
    await arena.level();
    await watchers.stop();
  } catch (error) {
    failure ??= (error as Error).message;
  } finally {
    for (const machine of machines) machine.signal('SIGCONT');
    await Promise.all(machines.map((machine) => machine.kill()));
    network.close();
  }
  report(workload, outages, possible);
  console.log(
    `\n${watchers.changes} changes were told to watches, ${watchers.gaps} times with a gap that they were told of`,
  );
  console.log(`${pipelines.count} pipelines were checked for their order`);
  const { write, message } = pipelines.compared;
  console.log(`${write} times a message followed its write, and ${message} times a write followed its message`);
  failure ??= watchers.judge() ?? pipelines.judge();
  if (workload.accelerated.local === 0) failure ??= 'no accelerated client has answered a read itself';
  if (failure !== undefined) console.log(`failed: ${failure}`);
  return judge(workload) && failure === undefined;
}

function report(
  { history, counts, answers, near, accelerated }: Workload,
  outages: Outages,
  possible: readonly Fault[],
): void {
  const { answered, refused, unknown } = counts;
  const total = answered + refused + unknown;
  console.log(`\n${total} operations: ${answered} answered, ${refused} refused, ${unknown} without a known outcome`);
  console.log(
    `${history.size - total - accelerated.reads} reads through a near cache, which answered ${near.hits} itself`,
  );
  console.log(`${accelerated.reads} reads of accelerated clients, which answered ${accelerated.local} themselves`);
  console.log('\nlongest time in which no client was answered, for each fault:');
  const made = outages.longest(answers);
  for (const { name, times, longestMs } of made)
    console.log(`${(longestMs / 1_000).toFixed(1).padStart(7)} s  ${name}${times > 1 ? ` (${times} times)` : ''}`);
  const missing = possible.filter(({ name }) => !made.some((one) => one.name === name)).map(({ name }) => name);
  if (missing.length > 0) console.log(`\nno time was left for: ${missing.join(', ')}`);
}

/** Prints the result. Writes the history to a file if it violates a guarantee. */
function judge(workload: Workload): boolean {
  const operations = workload.judged();
  try {
    const fault = judgeCache(operations, isCounter);
    if (fault === undefined) {
      console.log('\nlinearizable');
      return true;
    }
    console.log(`\nnot linearizable\n${fault.message}`);
  } catch (error) {
    if (!(error instanceof SearchLimitError)) throw error;
    console.log(`\nnot judged: ${error.message}`);
  }
  const file = join(tmpdir(), `chaos-${process.pid}-${Date.now()}.json`);
  writeFileSync(file, JSON.stringify(operations));
  console.log(`the history is in ${file}`);
  return false;
}

let options: Options;
try {
  options = readOptions();
} catch (error) {
  console.error(
    `${(error as Error).message}\nusage: npm run chaos -- [--minutes N] [--mode memory|durable] [--seed N]`,
  );
  process.exit(2);
}
const folder = mkdtempSync(join(tmpdir(), 'dcache-chaos-'));
const isGood = await run(options, folder);
// The disks are unmounted when the mount namespace ends.
try {
  rmSync(folder, { recursive: true, force: true });
} catch {}
process.exit(isGood ? 0 : 1);
