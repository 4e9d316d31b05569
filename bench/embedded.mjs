// What `dcache/embedded` costs an application: the time from its import to the first reply, the added resident memory, and the time
// of a stop. Then the slowest write on one of three instances while the application of each other one blocks for 4 s.
// Uses the bundle in lib/. Each measurement runs in a new process; prints the medians of 5.
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { freePort } from '#testing';

const self = fileURLToPath(import.meta.url);
const [role, json] = process.argv.slice(2);
const embed = async (options) => (await import('../lib/embedded.js')).embedRedis(options);

async function measure(options) {
  const [startMs, startBytes] = [performance.now(), process.memoryUsage.rss()];
  const redis = await embed(options);
  const client = new Redis(redis.url);
  await client.set('key', 'value');
  const readyMs = performance.now() - startMs;
  await sleep(1_000);
  const addedMB = (process.memoryUsage.rss() - startBytes) / 1e6;
  await client.quit();
  const stopMs = performance.now();
  await redis.stop();
  console.log(JSON.stringify({ 'start, ms': readyMs, 'added MB': addedMB, 'stop, ms': performance.now() - stopMs }));
}

async function blockOnRequest(options) {
  await embed(options);
  process.on('message', () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4_000);
    process.send('done');
  });
  process.on('disconnect', () => process.exit());
  process.send('ready');
}

function medians(optionsOf) {
  const runs = [0, 1, 2, 3, 4].map((round) =>
    JSON.parse(execFileSync(process.execPath, [self, 'measure', JSON.stringify(optionsOf(round))])),
  );
  const median = (name) => Math.round(runs.map((run) => run[name]).sort((a, b) => a - b)[2]);
  return Object.fromEntries(Object.keys(runs[0]).map((name) => [name, median(name)]));
}

async function slowestWriteMs() {
  const peers = [];
  for (let at = 0; at < 3; at++) peers.push(`127.0.0.1:${await freePort()}`);
  // The lowest address founds the cluster and leads, and its application blocks.
  const [first, second, own] = peers
    .sort()
    .map((listen) => ({ listen, peers, expect: 3, secret: 'secret-of-the-benchmark' }));
  const others = [first, second].map((options) => fork(self, ['block', JSON.stringify(options)]));
  const heard = () => Promise.all(others.map((other) => once(other, 'message')));
  const [redis] = await Promise.all([embed(own), heard()]);
  const client = new Redis(redis.url);
  await client.set('key', 'value');
  let [isBlocked, maxMs] = [true, 0];
  void heard().then(() => {
    isBlocked = false;
  });
  for (const other of others) other.send('block');
  while (isBlocked) {
    const startMs = performance.now();
    await client.incr('count');
    maxMs = Math.max(maxMs, performance.now() - startMs);
  }
  await client.quit();
  await redis.stop();
  for (const other of others) other.disconnect();
  return Math.round(maxMs);
}

if (role === 'measure') await measure(JSON.parse(json));
else if (role === 'block') await blockOnRequest(JSON.parse(json));
else {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-bench-'));
  process.on('exit', () => rmSync(folder, { recursive: true }));
  const onDisk = (round) => ({ dataDir: join(folder, String(round)) });
  console.table({ 'in memory': medians(() => ({})), 'new folder': medians(onDisk), 'used folder': medians(onDisk) });
  console.log(`slowest write while the other applications block: ${await slowestWriteMs()} ms`);
}
