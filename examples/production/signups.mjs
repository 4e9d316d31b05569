// Queues a mail for each POST, and counts the mails that its worker has sent.
import { createServer } from 'node:http';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { redis } from './redis.mjs';

const connection = new Redis(redis.url, { maxRetriesPerRequest: null });
const queue = new Queue('mail', { connection });
const worker = new Worker('mail', (job) => connection.sadd('sent', job.data.to), { connection });
await worker.waitUntilReady();

const server = createServer(async (request, response) => {
  try {
    if (request.method === 'POST') await queue.add('welcome', { to: request.url.slice(1) });
    response.end(`${await connection.scard('sent')} sent\n`);
  } catch (error) {
    response.writeHead(503).end(error.message);
  }
}).listen(process.env.PORT ?? 3000, '127.0.0.1');

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    server.close();
    await worker.close();
    connection.disconnect();
    await redis.stop();
  });
}
