// An application with sessions, BullMQ jobs, locks and Socket.IO, whose clients have their default settings. See check.mjs.

import { appendFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { createAdapter } from '@socket.io/redis-adapter';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { Server } from 'socket.io';

const { address, port, ledger, client, bootMs, exitCode } = JSON.parse(process.argv[2]);
const url = process.env.REDIS_URL;
const ignore = () => {};

async function connect() {
  if (client === 'ioredis') {
    const redis = new Redis(url).on('error', ignore);
    return (...words) => redis.call(...words);
  }
  const { createClient } = await import(client);
  const redis = await createClient({ url }).on('error', ignore).connect();
  return (...words) => redis.sendCommand(words);
}

const call = await connect();
await call('INCR', 'boots');
await sleep(bootMs);
if (exitCode !== undefined) process.exit(exitCode);

async function work(job) {
  await sleep(300);
  appendFileSync(ledger, `${job.data.n}\n`);
}
const connection = new Redis(url, { maxRetriesPerRequest: null }).on('error', ignore);
const queue = new Queue('q', { connection }).on('error', ignore);
const worker = new Worker('q', work, { connection, concurrency: 10 }).on('error', ignore);

// The adapter awaits none of its commands, so an error reply ends the process.
const adapterClients = [1, 2].map(() => connection.duplicate().on('error', ignore));
const io = new Server({ adapter: createAdapter(...adapterClients) });

const routes = {
  health: () => call('PING'),
  async visit(n) {
    io.emit('visit', n);
    await call('SET', `session:${n}`, n, 'EX', '3600');
    await queue.add('job', { n });
    // Ten requests in a row compete for each lock, which is never released.
    return { hasLock: (await call('SET', `lock:${Math.floor(n / 10)}`, n, 'NX')) === 'OK' };
  },
  /** Adds a megabyte in 1,000 keys. */
  fill: (n) => call('MSET', ...Array.from({ length: 1_000 }, (_, at) => [`data:${n}:${at}`, 'x'.repeat(1_000)]).flat()),
  // A job that stays active has lost its worker or its result. BullMQ runs it again a minute later.
  state: async () => ({
    keys: await call('DBSIZE'),
    sessions: await call('KEYS', 'session:*'),
    active: (await queue.getActive()).map((job) => job.data.n),
  }),
};
// An idle timeout would reset the connections of waiting requests after a pause.
createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
  const [, route, n] = request.url.split('/');
  routes[route](n).then(
    (value) => response.end(JSON.stringify(value)),
    (error) => response.writeHead(500).end(error.message || error.constructor.name),
  );
}).listen(port, address);
process.on('SIGTERM', () => worker.close().finally(() => process.exit()));
