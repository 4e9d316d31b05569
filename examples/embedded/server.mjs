// An application with sessions, a queue, Socket.IO and a lock, whose Redis runs inside it. See docs/embedded.md.
import { randomUUID } from 'node:crypto';
import { createAdapter } from '@socket.io/redis-adapter';
import { Queue, Worker } from 'bullmq';
import { RedisStore } from 'connect-redis';
import { embedRedis } from 'dcache/embedded';
import express from 'express';
import session from 'express-session';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { Server } from 'socket.io';

const { PORT = '3000', DATA_DIR, BACKUP, LISTEN, PEERS, SECRET } = process.env;

const redis = await embedRedis({
  dataDir: DATA_DIR,
  backup: BACKUP,
  eviction: 'none', // never drop a session or a job
  listen: LISTEN,
  peers: PEERS,
  expect: PEERS ? 3 : undefined,
  secret: SECRET,
});
redis.on('data-lost', () => console.error('sessions and jobs may be lost'));

const report = (error) => console.error(error.message);
const client = new Redis(redis.url).on('error', report);
const subscriber = client.duplicate().on('error', report);
// ioredis fails its ready check if a subscription overtakes it.
await subscriber.ping();
const sessions = await createClient({ url: redis.url }).on('error', report).connect();

const app = express();
const io = new Server(app.listen(Number(PORT)), { adapter: createAdapter(client, subscriber) });

// The job of an instance that dies runs again when its lock has expired.
const connection = { url: redis.url };
const mails = new Queue('mail', { connection }).on('error', report);
const send = async ({ data }) => {
  await client.sadd('sent', data.to);
  io.emit('sent', data.to);
};
const worker = new Worker('mail', send, { connection, lockDuration: 5_000, stalledInterval: 2_000 }).on(
  'error',
  report,
);

app.use(
  session({
    store: new RedisStore({ client: sessions }),
    secret: SECRET ?? 'only for development',
    resave: false,
    saveUninitialized: false,
  }),
);
app.post('/login/:name', (request, response) => {
  request.session.name = request.params.name;
  response.json(request.params.name);
});
app.get('/me', (request, response) => response.json(request.session.name ?? null));

app.post('/mail/:to', async (request, response) => {
  const job = await mails.add('welcome', { to: request.params.to }, { attempts: 5 });
  response.json(job.id);
});
app.get('/sent', async (_request, response) => response.json(await client.smembers('sent')));

// Only the holder of the token can release the lock.
app.post('/lock/:name', async (request, response) => {
  const token = randomUUID();
  const isMine = await client.set(`lock:${request.params.name}`, token, 'EX', 600, 'NX');
  response.json(isMine ? token : null);
});
app.delete('/lock/:name/:token', async ({ params }, response) => {
  const release = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])";
  response.json((await client.eval(release, 1, `lock:${params.name}`, params.token)) === 1);
});

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, async () => {
    await worker.close();
    await io.close();
    await Promise.all([mails.close(), client.quit(), subscriber.quit(), sessions.close()]);
    await redis.stop();
  });
