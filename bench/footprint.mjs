// The memory of a server (aging/server-footprint.mjs), and of one embedded node with a data directory while it ages:
// sessions and BullMQ jobs, a full store, a restart after a kill, and a large cleanup. Prints the figures of docs/sizing.md,
// compared with Redis at the same limit.
// Memory is anonymous memory in MiB. Needs Linux and unshare, with which it imitates the container.
// Options: --cases empty,small,three,full,disk,join,embedded   --stores dcache,redis,node   --rest 20 (seconds)
//          --lib FOLDER (of another version).   For the embedded node: --container 256 (MiB)   --backup yes|no
//          --packages FOLDER (has bullmq and ioredis).   NEW_REDIS_SERVER names the program of Redis.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { payloadOf, retainJobs } from '../test/programs/retained-jobs.mjs';
import { measureServer, serverCases } from './aging/server-footprint.mjs';
import { loadClients, ownLib, startEmbedded } from './aging/stores.mjs';
import { Bench, optionsOf, processorMs } from './cluster.mjs';
import { startRedis } from './redis.mjs';

const allCases = [...serverCases, 'embedded'];
const options = optionsOf({
  cases: allCases.join(),
  rest: '20',
  container: '256',
  stores: 'dcache,redis,node',
  backup: 'yes',
  lib: ownLib,
  packages: '',
});
const cases = options.cases.split(',');
for (const name of cases) if (!allCases.includes(name)) throw new Error(`--cases has ${name}; choose from ${allCases}`);
const { Queue, Worker, Redis } = cases.includes('embedded') ? loadClients(options.packages) : {};
const bench = new Bench();
const mib = 2 ** 20;
let maxBytes = (options.container * mib) / 4;

async function start(kind) {
  const backup = options.backup === 'yes' ? pathToFileURL(join(bench.folder, 'backup')).href : undefined;
  const { child, rpc } = await (kind === 'redis'
    ? startRedis(bench, ['--appendonly', 'yes', '--maxmemory', `${maxBytes}`])
    : startEmbedded(bench, options.lib, { dataDir: join(bench.folder, 'data'), backup }, Number(options.container)));
  const client = new Redis(rpc, '127.0.0.1', { maxRetriesPerRequest: null, retryStrategy: () => null });
  await client.dbsize();
  const field = (name) =>
    Math.round(new RegExp(`${name}:\\s+(\\d+)`).exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))[1] / 1_024);
  return {
    client,
    queue: new Queue('mail', { connection: client }),
    cpuMs: () => processorMs(child),
    async memory() {
      const data = Math.round(/used_memory:(\d+)/.exec(await client.info('memory'))[1] / mib);
      return `${field('RssAnon')} (peak ${field('VmHWM') - field('RssFile')}, data ${data})`;
    },
    async kill() {
      client.disconnect();
      child.kill('SIGKILL');
      await once(child, 'exit');
    },
  };
}

async function writeSessions({ client }, count) {
  for (let done = 0; done < count; done += 200) {
    const pipeline = client.pipeline();
    for (let id = done; id < done + 200; id++)
      pipeline.set(`sess:${String(id % 10_000).padStart(32, 's')}`, 'c'.repeat(300), 'EX', 86_400);
    await pipeline.exec();
  }
}

async function runJobs({ client, queue }, count, opts) {
  const worker = new Worker('mail', async () => {}, {
    connection: client,
    concurrency: Math.min(count, 20),
    skipStalledCheck: true,
    lockDuration: 600_000,
  });
  for (let done = 0; done < count; done += 50) {
    let left = Math.min(50, count - done);
    const jobs = Array.from({ length: left }, (_, at) => ({ name: 'mail', data: payloadOf(done + at), opts }));
    await new Promise((resolve, reject) => {
      worker.removeAllListeners('completed').removeAllListeners('error');
      worker.on('completed', () => --left === 0 && resolve()).on('error', reject);
      queue.addBulk(jobs).catch(reject);
    });
  }
  await worker.close(true);
}

async function measure(kind) {
  const print = (name, value) => console.log(`${kind.padEnd(8)}${name.padEnd(36)}${value}`);
  let store = await start(kind);
  maxBytes = Number((await store.client.config('GET', 'maxmemory'))[1]);
  print('limit', maxBytes / mib);
  await sleep(2_000);
  print('empty', await store.memory());
  await runJobs(store, 5_200);
  await writeSessions(store, 160_000);
  print('aged', await store.memory());
  await retainJobs(store.client, 'mail', 10_000_000);
  print('full', await store.memory());
  print('retained jobs', await store.queue.getCompletedCount());
  await store.kill();

  store = await start(kind);
  print('CPU ms of a restart after a kill', store.cpuMs());
  print('restarted', await store.memory());
  // A full store refuses the job that trims it.
  await store.queue.clean(0, 3_000);
  const beforeMs = store.cpuMs();
  await runJobs(store, 1, { removeOnComplete: 1_000 });
  print('CPU ms of trimming to 1,000 jobs', store.cpuMs() - beforeMs);
  await sleep(15_000);
  print('15 s later', await store.memory());
  await store.kill();
}

try {
  for (const name of cases)
    for (const kind of options.stores.split(',')) {
      if (name !== 'embedded') await measureServer(name, kind, options.lib, 1_000 * options.rest);
      else if (kind !== 'node') await measure(kind);
    }
} finally {
  bench.end();
}
process.exit();
