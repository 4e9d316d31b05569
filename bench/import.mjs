// Measures `dcache-client import` of a file and of a running Redis into a cluster in memory: the time, and the highest memory of the
// client. The keys have values of 100 bytes. Needs Linux and redis-server. Options: --keys N (10,000,000), --nodes N (1)
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { eventually, freePort } from '#testing';
import { Bench } from './cluster.mjs';
import { redisProgram } from './redis.mjs';

const { keys = '10000000', nodes = '1' } = parseArgs({
  options: { keys: { type: 'string' }, nodes: { type: 'string' } },
}).values;
const binOf = (path) => fileURLToPath(new URL(`../lib/${path}`, import.meta.url));
const ask = (port, ...words) =>
  execFileSync('redis-cli', ['-p', `${port}`, ...words], { encoding: 'utf8', stdio: 'pipe' }).trim();

/** Runs an import. With --follow, it ends it after the first copy, so the time includes the comparison. */
async function measure(port, ...args) {
  const startMs = performance.now();
  const child = spawn(process.execPath, [
    binOf('dcache-client-bin.js'),
    'import',
    '--addr',
    `127.0.0.1:${port}`,
    ...args,
  ]);
  let [text, peakKib] = ['', 0];
  for (const output of [child.stdout, child.stderr])
    output.on('data', (chunk) => {
      text += chunk;
      if (/all keys are copied/.test(chunk)) child.kill('SIGINT');
    });
  const timer = setInterval(() => {
    peakKib = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1] ?? peakKib);
  }, 100);
  child.once('exit', () => clearInterval(timer));
  const [code] = await once(child, 'close');
  if (code !== 0) throw new Error(text);
  const seconds = (performance.now() - startMs) / 1_000;
  const name = args.map((arg) => arg.replace(/^\/.*\//, '')).join(' ');
  console.log(
    `${name}: ${seconds.toFixed(1)} s, ${Math.round(keys / seconds)} keys a second, ${Math.round(peakKib / 1_024)} MiB`,
  );
}

const bench = new Bench();
try {
  const [source, gossip] = [await freePort(), await freePort()];
  const settings = ['--bind', '127.0.0.1', '--save', '', '--enable-debug-command', 'yes', '--rdbcompression', 'no'];
  bench.start(redisProgram, ['--port', `${source}`, '--dir', bench.folder, ...settings]);
  await eventually('Redis answers', () => ask(source, 'PING') === 'PONG');
  ask(source, 'DEBUG', 'POPULATE', keys, 'key', '100');
  ask(source, 'SAVE');
  const ports = [];
  for (let at = 0; at < nodes; at++) {
    ports.push(await freePort());
    const place =
      at === 0
        ? [`127.0.0.1:${gossip}`, '--bootstrap']
        : [`127.0.0.1:${await freePort()}`, '--join', `127.0.0.1:${gossip}`];
    const flags = ['--id', `n${at}`, '--rpc-port', `${ports[at]}`, '--resp', '--max-bytes', `${keys * 200 + 2 ** 24}`];
    bench.start(process.execPath, [binOf('dcache-bin.js'), ...flags, '--log-level', 'error', '--serf-addr', ...place]);
  }
  for (const port of ports) await eventually('a node serves', () => ask(port, 'DBSIZE') === '0');
  const file = join(bench.folder, 'dump.rdb');
  await measure(ports[0], file, '--dry-run');
  await measure(ports[0], file);
  await measure(ports[0], `redis://127.0.0.1:${source}`, '--replace');
  await measure(ports[0], `redis://127.0.0.1:${source}`, '--replace', '--follow');
} finally {
  await bench.end();
}
