// Compares the processor time of one dcache node and of redis-server from Debian for the jobs of Bull and BullMQ, unchanged: one
// producer keeps 100 jobs in the queue, and 20 workers on four connections finish them at once. Prints medians in microseconds for
// each job. Installs both libraries into a temporary folder. Options: --rounds N (5), --seconds S (1), --install (see packed.mjs)
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { installPacked, isInstallOnly } from '../scripts/packed.mjs';
import { Bench, median, processorMs } from './cluster.mjs';
import { startRedis } from './redis.mjs';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1' },
    install: { type: 'boolean' },
  },
});
const [rounds, seconds] = [Number(values.rounds), Number(values.seconds)];
const [waitingJobs, workerConnections, workersOfConnection] = [100, 4, 5];
/** Jobs that do not count, because V8 compiles the code that it uses. */
const warmUpJobs = 50_000;
const data = { to: 'someone@example.org', text: 'x'.repeat(100) };
const jobOptions = { removeOnComplete: true };

const folder = installPacked('queues', { 'package.json': '{ "private": true }' }, ['bull@4', 'bullmq@6', 'ioredis@5']);
if (isInstallOnly) process.exit();
const require = createRequire(join(folder, 'package.json'));

/** Each starts workers, and returns a function that adds a job. */
const libraries = {
  Bull(redis, onDone) {
    const Bull = require('bull');
    for (let count = 0; count < workerConnections; count++)
      new Bull('bull', { redis }).on('completed', onDone).process(workersOfConnection, async () => 1);
    const queue = new Bull('bull', { redis });
    return () => queue.add(data, jobOptions);
  },
  BullMQ(connection, onDone) {
    const { Queue, Worker } = require('bullmq');
    for (let count = 0; count < workerConnections; count++)
      new Worker('bullmq', async () => 1, { connection, concurrency: workersOfConnection }).on('completed', onDone);
    const queue = new Queue('bullmq', { connection });
    return () => queue.add('mail', data, jobOptions);
  },
};

const bench = new Bench();
try {
  const flags = ['--resp', '--read-consistency', 'local', '--eviction', 'none'];
  const [node] = await bench.cluster(() => flags, [], { count: 1 });
  const redis = await startRedis(bench);
  for (const [name, start] of Object.entries(libraries)) {
    const [theirs, ours] = [redis, node].map((server) => measuring(server, start));
    for (const measure of [theirs, ours]) await measure((done) => done >= warmUpJobs);
    const results = [];
    for (let round = 0; round < rounds; round++) {
      const isOver = (_, ms) => ms >= seconds * 1_000;
      results.push([await theirs(isOver), await ours(isOver)]);
    }
    const of = (pick) => median(results.map(pick)).toFixed(1);
    const ratio = of(([other, own]) => own / other);
    console.log(
      `a job of ${name}: dcache ${of(([, own]) => own)} µs, Redis ${of(([other]) => other)} µs, ratio ${ratio}`,
    );
  }
} finally {
  bench.end();
}
// The libraries would connect again.
process.exit();

/** Returns a function that runs jobs until `isOver`, and resolves with the microseconds of the server for each. */
function measuring({ rpc, child }, start) {
  let [added, done, isAdding] = [0, 0, false];
  const addOne = () => {
    added++;
    void add();
  };
  const add = start({ host: '127.0.0.1', port: rpc }, () => {
    done++;
    if (isAdding) addOne();
  });
  return async (isOver) => {
    const [before, beforeMs, startMs] = [done, processorMs(child), performance.now()];
    isAdding = true;
    for (let count = 0; count < waitingJobs; count++) addOne();
    while (!isOver(done - before, performance.now() - startMs)) await sleep(10);
    isAdding = false;
    while (done < added) await sleep(10);
    return (1_000 * (processorMs(child) - beforeMs)) / (done - before);
  };
}
