// The application of application.mjs, with the network delay of availability zones and the sync time of cloud volumes. Both are injected.
// Prints a table of docs/performance.md. Needs Linux with unshare, ip, cc and /dev/net/tun.
// Options: --hop 0.35 (one-way delay in ms)   --sync 2 (ms)   --rounds 5   --warm-up 1500 (requests of each kind)
//          --packages DIRECTORY (has bullmq and ioredis).   NEW_REDIS_SERVER names the program of Redis.
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { installClients, ownLib } from './aging/stores.mjs';
import { delayedHost, prepareDelays } from './application/delays.mjs';
import { zoneStores } from './application/stores.mjs';
import { Bench, median, optionsOf } from './cluster.mjs';

const options = optionsOf({ hop: '0.35', sync: '2', rounds: '5', 'warm-up': '1500', packages: '', isolated: '' });
const packages = resolve(options.packages ?? installClients());
if (!options.isolated) {
  const asRoot = process.getuid() === 0 ? [] : ['--map-root-user'];
  const args = [...asRoot, '--net', ...process.argv, '--packages', packages, '--isolated', 'yes'];
  const { status, error } = spawnSync('unshare', args, { stdio: 'inherit' });
  if (error) throw error;
  process.exit(status ?? 1);
}

const roundCount = 25;
const columns = {
  page: (application, count) => application.loadPages(count),
  'add a job': (application, count) => application.ask('add', count),
};

const bench = new Bench();
try {
  const startDelays = await prepareDelays(bench, Number(options.hop), Number(options.sync));
  const measures = Object.values(columns);
  const rows = [];
  for (const store of zoneStores) {
    const application = await store.start({ bench, packages, lib: ownLib, host: delayedHost });
    for (const measure of measures) await measure(application, Number(options['warm-up']));
    rows.push({ ...store, application, samples: measures.map(() => []) });
  }
  startDelays();
  for (let round = 0; round < Number(options.rounds); round++)
    for (const [at, measure] of measures.entries())
      for (const { application, samples } of rows) samples[at].push(await measure(application, roundCount));
  console.log(`| median ms | an acknowledged write is | ${Object.keys(columns).join(' | ')} |`);
  console.log(`${'|---'.repeat(2 + measures.length)}|`);
  for (const { title, durability, samples } of rows)
    console.log(`| ${title} | ${durability} | ${samples.map((us) => (median(us) / 1_000).toFixed(1)).join(' | ')} |`);
} finally {
  bench.end();
}
