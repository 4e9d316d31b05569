// A one-off command of the shop. `schedule` adds a repeating job, and each run prints what the shop has stored.
import { Queue } from 'bullmq';
import { Redis } from 'ioredis';

const connection = new Redis(process.env.REDIS_URL);
const queue = new Queue('orders', { connection });
if (process.argv[2] === 'schedule') await queue.upsertJobScheduler('summarize', { pattern: '0 3 * * *' });
const { waiting, delayed } = await queue.getJobCounts();
const sessions = (await connection.keys('sess:*')).length;
console.log(
  `sessions ${sessions}, waiting ${waiting}, delayed ${delayed}, repeating ${await queue.getJobSchedulersCount()}`,
);
await connection.quit();
