// What a backup costs. `writes`: the processor time of a write on a node with a backup, as a multiple of that on a node without one, with
// the same load on both at once. It includes all uploads and snapshots. `start`: the time and the peak memory of a start from the backup.
// Needs Linux and redis-benchmark. The storage is the program in MINIO_SERVER, or else a folder.
// Options: --only writes|start   --rounds 5   --megabytes 1000   --encrypted
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { eventually, s3Env, startRealS3 } from '#testing';
import { Bench, median, processorMs } from './cluster.mjs';
import { ask } from './redis.mjs';

const text = (fallback) => ({ type: 'string', ...(fallback && { default: fallback }) });
const { values } = parseArgs({
  options: { only: text(), rounds: text('5'), megabytes: text('1000'), encrypted: { type: 'boolean' } },
});
const longMs = 600_000;

const bench = new Bench();
const s3 = process.env.MINIO_SERVER && (await startRealS3('MINIO_SERVER'));
Object.assign(process.env, s3Env);
if (values.encrypted) process.env.DCACHE_BACKUP_KEY = randomBytes(32).toString('base64');
const backup = (name) => ['--backup', s3 ? s3.url(name) : pathToFileURL(join(bench.folder, name)).href];

async function started(flags) {
  const node = await bench.node('node', undefined, () => ['--resp', '--standalone', '--max-bytes', '8gb', ...flags]);
  await eventually('it serves', async () => (await fetch(`http://127.0.0.1:${node.rpc}/-/ready`)).ok, longMs);
  return node;
}

async function load({ rpc }, { count, bytes, pipeline, keys }) {
  const args = ['-p', rpc, '-t', 'set', '-n', count, '-d', bytes, '-P', pipeline, '-r', keys, '-q'];
  const [code] = await once(spawn('redis-benchmark', args.map(String), { stdio: 'ignore' }), 'exit');
  if (code !== 0) throw new Error(`redis-benchmark has ended with ${code}`);
}

function saved({ rpc }) {
  const isSaved = async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${rpc}/-/metrics`)).text();
    const info = await ask(rpc, ['INFO', 'persistence']);
    return /^dcache_backup_age_seconds 0$/m.test(metrics) && info.includes('rdb_bgsave_in_progress:0');
  };
  return eventually('the backup is complete', isSaved, longMs);
}

async function writes() {
  const rows = {
    'SET of 100 bytes': { count: 30_000, bytes: 100, pipeline: 1, keys: 10_000 },
    'the same in pipelines of 16': { count: 300_000, bytes: 100, pipeline: 16, keys: 10_000 },
    'SET of 10,000 bytes': { count: 10_000, bytes: 10_000, pipeline: 1, keys: 1_000 },
  };
  const nodes = [await started([]), await started(backup('writes'))];
  console.log('| write | µs without | µs with a backup | median ratio |\n|---|---|---|---|');
  for (const [name, row] of Object.entries(rows)) {
    const rounds = [];
    // The first round warms up.
    for (let round = 0; round <= Number(values.rounds); round++) {
      const before = nodes.map(({ child }) => processorMs(child));
      await Promise.all(nodes.map((node) => load(node, row)));
      // The next interval uploads the rest. Asking the node for it would cost time, too.
      await sleep(5_200);
      const times = nodes.map(({ child }, at) => (1_000 * (processorMs(child) - before[at])) / row.count);
      if (round > 0) rounds.push(times);
    }
    const [without, withIt] = [0, 1].map((at) => median(rounds.map((times) => times[at])).toFixed(1));
    console.log(`| ${name} | ${without} | ${withIt} | ${median(rounds.map(([a, b]) => b / a)).toFixed(2)} |`);
  }
  await Promise.all(nodes.map(({ child }) => child.kill('SIGKILL') && once(child, 'exit')));
}

function memoryMiB({ child }, field) {
  return Math.round(
    new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))[1] / 1_024,
  );
}

async function start() {
  const old = await started(backup('start'));
  await load(old, { count: 1_000 * Number(values.megabytes), bytes: 1_000, pipeline: 16, keys: 2_000_000_000 });
  await saved(old);
  await ask(old.rpc, ['BGSAVE']);
  await saved(old);
  const [keys, oldMiB] = [await ask(old.rpc, ['DBSIZE']), memoryMiB(old, 'VmRSS')];
  old.child.kill('SIGINT');
  await once(old.child, 'exit');
  const startMs = performance.now();
  const next = await started([...backup('start'), '--log-level', 'info', '--log-format', 'text']);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  if ((await ask(next.rpc, ['DBSIZE'])) !== keys) throw new Error('the new node has other keys');
  console.log(
    `a start with ${values.megabytes} MB: ${seconds} s, ${(processorMs(next.child) / 1_000).toFixed(1)} s of processor time`,
  );
  console.log(`peak memory ${memoryMiB(next, 'VmHWM')} MiB; the node that has written the data had ${oldMiB} MiB`);
}

try {
  if (values.only !== 'start') await writes();
  if (values.only !== 'writes') await start();
} finally {
  bench.end();
  await s3?.stop();
}
