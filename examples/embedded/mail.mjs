// Runs one BullMQ job on an embedded node. It needs `npm install bullmq ioredis`, and its worker keeps running until you
// press Ctrl+C.
import { Queue, Worker } from 'bullmq';
import { embedRedis } from 'dcache/embedded';
import { Redis } from 'ioredis';

const redis = await embedRedis({ dataDir: './data' }); // no server to install
const connection = new Redis(redis.url, { maxRetriesPerRequest: null });

await connection.set('user:1', 'Ada', 'EX', 3600);
new Worker('mail', async (job) => console.log('Hello', await connection.get(job.data.user)), { connection });
await new Queue('mail', { connection }).add(
  'welcome',
  { user: 'user:1' },
  { removeOnComplete: 1000, removeOnFail: 1000 },
);
