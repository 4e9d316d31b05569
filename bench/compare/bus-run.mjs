// Runs one scenario of bcache's Redis bus on one version, in its own network namespace.
import { execFileSync } from 'node:child_process';
import { Bench, median, processorMs } from '../cluster.mjs';
import { ask, startRedis } from '../redis.mjs';
import { serveCalls, startWorker } from './calls.mjs';

/** One process has a single instance, and this many share the others. */
const maxSharedProcesses = 3;

const bench = new Bench();
process.on('exit', () => bench.end());
process.on('SIGTERM', () => process.exit(1));
let scenario;
let redis;
let workers;
serveCalls({ prepare, measure });

async function prepare(chosen, lib) {
  scenario = chosen;
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  redis = await startRedis(bench);
  const others = scenario.instances - 1;
  const shared = Math.min(others, maxSharedProcesses);
  const counts = [1, ...Array.from({ length: shared }, (_, at) => Math.floor((others + at) / shared))];
  workers = counts.map(() => startWorker('bus-instances.mjs'));
  for (const { child } of workers) bench.adopt(child);
  await Promise.all(workers.map((worker, at) => worker.call('open', lib, redis.rpc, counts[at], scenario.instances)));
}

async function measure() {
  const cpuMs = () => [redis, ...workers].reduce((sum, { child }) => sum + processorMs(child), 0);
  const before = { cpuMs: cpuMs(), commands: await info('total_commands_processed'), bytes: await info('used_memory') };
  const rounds = [];
  for (let round = 0; round < scenario.rounds; round++) rounds.push(await runRound(round));
  return {
    calls: rounds.length,
    failed: rounds.filter(({ change }) => change === undefined).length,
    change: median(rounds.map(({ change = 0 }) => change)),
    fill: median(rounds.map(({ fill }) => fill)),
    nodeCpu: cpuMs() - before.cpuMs,
    commands: (await info('total_commands_processed')) - before.commands,
    redisMemory: ((await info('used_memory_peak')) - before.bytes) / 2 ** 20,
  };
}

async function runRound(round) {
  const { load, instances, bytes } = scenario;
  const callAll = (some, ...args) => Promise.all(some.map((worker) => worker.call(...args)));
  if (load === 'steady') await callAll(workers, 'trickle', round, 50, 20);
  const isBulk = load === 'bulk';
  const arrivals = callAll(workers, 'awaitChanges', round, isBulk ? instances : 1);
  const writtenMs = Math.max(...(await callAll(isBulk ? workers : workers.slice(0, 1), 'burst', round, bytes)));
  const fill = Math.max(...(await callAll(workers.slice(1), 'fill', round)));
  const times = await arrivals;
  return { change: times.includes(null) ? undefined : Math.max(...times) - writtenMs, fill };
}

async function info(field) {
  return Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(await ask(redis.rpc, ['INFO']))[1]);
}
