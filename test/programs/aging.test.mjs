// An application that has kept its finished BullMQ jobs for months, with the heap of a small container.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { test } from 'node:test';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { retainJobs } from './retained-jobs.mjs';

async function start(t, options) {
  const source = `const redis = await (await import('dcache/embedded')).embedRedis(${JSON.stringify(options)});
    process.on('disconnect', () => process.exit()).send({ url: redis.url, status: await redis.status() });`;
  const flags = ['--max-old-space-size=96', '--input-type=module', '-e', source];
  const child = spawn(process.execPath, flags, { stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
  const ended = once(child, 'close');
  let log = '';
  child.stderr.on('data', (text) => (log += text));
  const [{ url, status }] = await once(child, 'message');
  const client = new Redis(url, { maxRetriesPerRequest: null, retryStrategy: () => null }).on('error', () => {});
  const kill = () => {
    client.disconnect();
    child.kill('SIGKILL');
    return ended;
  };
  t.after(kill);
  const logs = async (pattern) => {
    while (!pattern.test(log)) await once(child.stderr, 'data', { signal: AbortSignal.timeout(60_000) });
  };
  return { client, status, kill, logs, queue: new Queue('mail', { connection: client }).on('error', () => {}) };
}

test('a full store warns, takes a higher limit, and is trimmed by removeOnComplete', async (t) => {
  const options = { dataDir: mkdtempSync('aging-'), fsync: 'everysec' };
  const small = await start(t, { ...options, maxBytes: '2mb' });
  await retainJobs(small.client, 'mail', 3_800);
  await small.logs(/writes will soon be refused.*bull:mail:\* .*removeOnComplete.*maxBytes/);
  await retainJobs(small.client, 'mail', 2_000);
  await assert.rejects(small.client.set('session', 'x'.repeat(100_000)), /OOM/);
  await small.logs(/writes are refused/);
  await small.kill();

  const { client, queue, status, kill } = await start(t, { ...options, maxBytes: '128mb' });
  assert.equal(status.maxBytes, 128 * 2 ** 20);
  await retainJobs(client, 'mail', process.env.FULL_TESTS ? 200_000 : 60_000);
  await queue.add('mail', {}, { removeOnComplete: 1_000 });
  const worker = new Worker('mail', async () => {}, { connection: client, lockDuration: 300_000 });
  await once(worker, 'completed').finally(() => worker.close(true));
  assert.equal(await queue.getCompletedCount(), 1_000);
  await kill();

  const restarted = await start(t, { ...options, maxBytes: '128mb' });
  assert.equal(await restarted.queue.getCompletedCount(), 1_000);
  assert.ok((await restarted.client.dbsize()) < 1_010);
  await restarted.kill();
  rmSync(options.dataDir, { recursive: true });
});

test('requests that are too large for the heap fail without effect, and the process goes on', async (t) => {
  const { client } = await start(t, { scriptTimeoutMs: 60_000 });
  await assert.rejects(client.eval("for i = 1, 900000 do redis.call('HSET', i, 'a', 1) end", 0), /nothing was done/);
  await assert.rejects(client.sadd('set', new Array(400_000).fill('a')), /more than \d+ arguments/);
  await assert.rejects(client.eval("while true do redis.call('PUBLISH', 'c', 'm') end", 0), /nothing was done/);
  assert.equal(await client.exists('1', 'set'), 0);
  for (let round = 0; round < 4; round++) await client.rpush('list', new Array(100_000).fill(1));
  await assert.rejects(client.sort('list', 'STORE', 'sorted'), /to sort at most/);
});
