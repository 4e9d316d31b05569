// How long a Redis server for a test takes from its start to its first reply, and to stop: `dcache/testing`, and redis-server as a
// process of its own, also with the package redis-memory-server (needs redis-server and a package registry). Prints medians of
// 21 rounds in turns, in milliseconds.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { startRedis } from '../src/server/node/solo/testing.ts';
import { redisProgram } from './redis.mjs';

const rounds = 21;
const port = 26_379;

/** The first reply of a server that may still be starting. */
async function answers(url) {
  const client = new Redis(url, { retryStrategy: () => 1, maxRetriesPerRequest: null });
  client.on('error', () => {});
  await client.ping();
  client.disconnect();
}

const folder = mkdtempSync(join(tmpdir(), 'dcache-bench-'));
process.on('exit', () => rmSync(folder, { recursive: true }));
// Its installation would compile Redis. Here it starts the installed one.
const { status, stderr } = spawnSync(
  'npm',
  ['install', '--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund', 'redis-memory-server'],
  { encoding: 'utf8' },
);
if (status !== 0) throw new Error(`redis-memory-server cannot be installed: ${stderr}`);
const { RedisMemoryServer } = createRequire(join(folder, 'package.json'))('redis-memory-server');

// The package needs an absolute path.
const systemBinary = execFileSync('which', [redisProgram], { encoding: 'utf8' }).trim();

const servers = {
  'dcache/testing': async () => {
    const redis = await startRedis();
    return { url: redis.url, stop: () => redis.stop() };
  },
  'redis-server': async () => {
    const child = spawn(redisProgram, ['--port', port, '--bind', '127.0.0.1', '--save', ''], { stdio: 'ignore' });
    const stop = async () => {
      child.kill();
      await once(child, 'exit');
    };
    return { url: `redis://127.0.0.1:${port}`, stop };
  },
  'redis-memory-server': async () => {
    const redis = new RedisMemoryServer({ binary: { systemBinary } });
    return { url: `redis://${await redis.getHost()}:${await redis.getPort()}`, stop: () => redis.stop() };
  },
};

const median = (values) => values.sort((a, b) => a - b)[Math.floor(values.length / 2)].toFixed(1);
const times = Object.fromEntries(Object.keys(servers).map((name) => [name, { start: [], stop: [] }]));
for (let round = 0; round < rounds; round++)
  for (const [name, start] of Object.entries(servers)) {
    const beginMs = performance.now();
    const { url, stop } = await start();
    await answers(url);
    const startedMs = performance.now();
    await stop();
    times[name].start.push(startedMs - beginMs);
    times[name].stop.push(performance.now() - startedMs);
  }
for (const [name, { start, stop }] of Object.entries(times))
  console.log(`${name.padEnd(20)} start ${median(start)} ms, stop ${median(stop)} ms`);
