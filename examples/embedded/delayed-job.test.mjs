import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { Queue, Worker } from 'bullmq';
import { startRedis } from 'dcache/testing';

test('a reminder is sent after an hour', async (t) => {
  const redis = await startRedis();
  const connection = { url: redis.url };
  const queue = new Queue('reminders', { connection });
  const worker = new Worker('reminders', async ({ data }) => `sent to ${data.to}`, { connection });
  t.after(async () => {
    await Promise.all([worker.close(), queue.close()]);
    await redis.stop();
  });
  await worker.waitUntilReady();
  const job = await queue.add('remind', { to: 'Ada' }, { delay: 3_600_000 });
  assert.equal(await job.getState(), 'delayed');

  // BullMQ compares the delay with the Date of the application, and waits in Redis. So both clocks move.
  const completed = once(worker, 'completed');
  const now = Date.now;
  t.mock.method(Date, 'now', () => now() + 3_600_000);
  await redis.advance('1h');
  const [, result] = await completed;
  assert.equal(result, 'sent to Ada');
});
