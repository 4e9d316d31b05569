// A shop that stores orders and confirms them in a BullMQ job. It knows only REDIS_URL: see docs/production.md.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';
import express from 'express';
import { Redis } from 'ioredis';

// Without a retry limit, commands wait during a failover.
const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });
// Finished jobs would otherwise stay until the memory is full.
const defaultJobOptions = { removeOnComplete: 1000, removeOnFail: 1000 };
const queue = new Queue('orders', { connection, defaultJobOptions });
const jobs = {
  confirm: ({ id }) => connection.sadd('confirmed', id),
  remind: ({ id }) => connection.sadd('reminded', id),
  summarize: async () => connection.set('summary', await connection.scard('confirmed')),
};
// With ROLE=web, other instances run the jobs.
const role = process.env.ROLE;
const worker = new Worker('orders', (job) => jobs[job.name](job.data), { connection, autorun: role !== 'web' });
for (const emitter of [connection, queue, worker]) emitter.on('error', (error) => console.error(error.message));

const app = express();
app.post('/login', async (_request, response) => {
  const session = randomUUID();
  await connection.set(`sess:${session}`, JSON.stringify({ since: Date.now() }), 'EX', 86_400);
  response.cookie('session', session, { httpOnly: true }).end();
});
app.post('/orders', async (_request, response) => {
  const id = await connection.incr('orders');
  await queue.add('confirm', { id });
  await queue.add('remind', { id }, { delay: 86_400_000 });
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
