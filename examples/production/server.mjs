// A shop that stores orders and confirms them in a BullMQ job. It knows only REDIS_URL: see docs/production.md.
import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';
import express from 'express';
import { Redis } from 'ioredis';

// Without a retry limit, commands wait during a failover.
const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });
// Finished jobs would otherwise stay until the memory is full.
const defaultJobOptions = { removeOnComplete: 1000, removeOnFail: 1000 };
const queue = new Queue('orders', { connection, defaultJobOptions });
const worker = new Worker('orders', (job) => connection.sadd('confirmed', job.data.id), { connection });
for (const emitter of [connection, queue, worker]) emitter.on('error', (error) => console.error(error.message));

const app = express();
app.post('/orders', async (_request, response) => {
  const id = await connection.incr('orders');
  await queue.add('confirm', { id });
  response.send(`order ${id}\n`);
});
app.get('/orders', async (_request, response) => {
  response.send(`orders: ${(await connection.get('orders')) ?? 0}\n`);
});
app.get('/health', async (_request, response) => {
  const isReady = connection.status === 'ready' && (await connection.ping().catch(() => false));
  response.status(isReady ? 200 : 503).end();
});
const server = app.listen(process.env.PORT ?? 3000);

process.once('SIGTERM', async () => {
  await Promise.all([once(server.close(), 'close'), worker.close()]);
  await connection.quit();
});
