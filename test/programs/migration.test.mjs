// Follows docs/migrate-from-redis.md: an application with BullMQ and sessions moves from Redis to three nodes. The commands come from
// the document. ROOT is the repository, FREE_PORTS has ten ports, and NEW_REDIS_SERVER names the newest Redis.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import RedisStore from 'connect-redis';
import express from 'express';
import session from 'express-session';
import { Redis } from 'ioredis';

const { ROOT, BIN, CLIENT_BIN, FREE_PORTS, NEW_REDIS_SERVER } = process.env;
const [oldPort, ...ports] = FREE_PORTS.split(',');
const nodes = [0, 3, 6].map((at) => ({ redis: ports[at], rpc: ports[at + 1], serf: `127.0.0.1:${ports[at + 2]}` }));
const manual = readFileSync(join(ROOT, 'docs/migrate-from-redis.md'), 'utf8');

/** The arguments of the first command of the manual that matches, with the addresses of this test. */
function documented(pattern) {
  const line = manual.split('\n').find((one) => pattern.test(one));
  const local = line
    .replace('old-host:6379', `127.0.0.1:${oldPort}`)
    .replaceAll(/node(\d):6379/g, (_, number) => `127.0.0.1:${nodes[number - 1].redis}`);
  return local.replace(/^dcache-client /, '').split(' ');
}

async function eventually(what, poll) {
  for (const untilMs = Date.now() + 90_000; Date.now() < untilMs; await setTimeout(50))
    if (
      await Promise.resolve()
        .then(poll)
        .catch(() => false)
    )
      return;
  throw new Error(`it never happened that ${what}`);
}

/** The ids of the jobs that the queue has accepted, and how often each has run. */
const added = [];
const runs = new Map();
/** The cookie of each user, and the number of their visits. */
const users = [];

/** Starts the application and its users. Each visit adds a job, and the workers are slower than the users. */
async function startApplication(port, workMs) {
  const connection = { host: '127.0.0.1', port: Number(port) };
  const [client, queue] = [new Redis(connection), new Queue('mails', { connection })];
  const work = async ({ id }) => {
    await setTimeout(workMs);
    runs.set(id, (runs.get(id) ?? 0) + 1);
  };
  const worker = new Worker('mails', work, { connection, concurrency: workMs > 0 ? 1 : 20 });
  const app = express();
  app.use(session({ store: new RedisStore({ client }), secret: 's', resave: false, saveUninitialized: false }));
  app.get('/', async (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1;
    const options = [{}, { delay: 3_000 }, { priority: 5 }][added.length % 3];
    added.push((await queue.add('mail', { to: request.sessionID }, options)).id);
    response.json(request.session.visits);
  });
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');

  const visit = async (user) => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}/`, { headers: { cookie: user.cookie } });
    user.cookie = response.headers.get('set-cookie')?.split(';')[0] ?? user.cookie;
    assert.equal(await response.json(), ++user.visits, 'the session has all earlier visits');
  };
  let isOpen = true;
  const closeDoors = () => {
    isOpen = false;
    return visiting;
  };
  // Each round has a new user, and a visit of some earlier ones.
  const visiting = (async () => {
    for (let round = 0; isOpen; round++) {
      users.push({ cookie: '', visits: 0 });
      await Promise.all([...new Set([users.at(-1), users[0], users[round % users.length]])].map(visit));
      await setTimeout(100);
    }
  })();
  const stop = async () => {
    await closeDoors().finally(() => Promise.all([worker.close(), queue.close(), client.quit(), server.close()]));
    server.closeAllConnections();
  };
  return { queue, visit, closeDoors, stop };
}

test('an application moves from Redis to a cluster, and loses no job and no session', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-migration-'));
  const children = [];
  t.after(() => {
    for (const child of children) child.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
    // After a failure, the application would try to connect forever.
    globalThis.setTimeout(() => process.exit(), 1_000).unref();
  });
  const start = (program, args) => {
    // Without --addr, the client would use its default port, which is not of this test.
    const env = { ...process.env, DCACHE_CLIENT_ADDR: `127.0.0.1:${nodes[0].redis}` };
    const child = spawn(program, args, { cwd: folder, env });
    children.push(child);
    const started = { child, text: '', code: once(child, 'close').then(([code]) => code) };
    for (const output of [child.stdout, child.stderr]) output.on('data', (text) => (started.text += text));
    return started;
  };
  const client = (pattern) => start(process.execPath, [CLIENT_BIN, ...documented(pattern)]);

  const redis = start(NEW_REDIS_SERVER || 'redis-server', ['--port', oldPort, '--bind', '127.0.0.1', '--save', '']);
  await eventually('Redis runs', () => /Ready to accept/.test(redis.text));
  const before = await startApplication(oldPort, 100);
  await eventually('jobs have run', () => runs.size > 3);

  // 1. Check the data
  const check = client(/^dcache-client import .*--dry-run/);
  assert.equal(await check.code, 0, check.text);
  assert.match(check.text, /would import [\d,]+ keys.*memory needed/s);

  // 2. Start the cluster
  for (const [at, { redis: port, rpc, serf }] of nodes.entries()) {
    const place = ['--id', `node${at}`, '--rpc-port', rpc, '--serf-addr', serf, '--bootstrap-expect', '3', '--http'];
    const flags = ['--redis-port', port, '--eviction', 'none', '--max-bytes', '1gb'];
    start(process.execPath, [BIN, ...flags, ...place, '--join', nodes.map((one) => one.serf).join()]);
  }
  for (const { rpc } of nodes)
    await eventually('a node is ready', async () => (await fetch(`http://127.0.0.1:${rpc}/-/ready`)).ok);

  // 3. Copy and follow
  const following = client(/^dcache-client import .*--follow/);
  await eventually('all keys are copied', () => /all keys are copied/.test(following.text));
  const [addedAtCopy, runAtCopy] = [added.length, runs.size];
  await eventually('the work goes on', () => added.length > addedAtCopy + 60 && runs.size > runAtCopy + 10);

  // 4. Switch
  await before.stop();
  assert.ok(added.length - runs.size > 20, 'jobs wait');
  following.child.kill('SIGINT');
  assert.equal(await following.code, 0, following.text);
  assert.match(following.text, /both sides are equal/);
  redis.child.kill('SIGKILL');

  const after = await startApplication(nodes[1].redis, 0);
  await after.closeDoors();
  for (const user of users) await after.visit(user);
  await eventually('all jobs are completed', async () => (await after.queue.getCompletedCount()) === added.length);
  await after.stop();
  assert.equal(new Set(added).size, added.length, 'no id is given twice');
  assert.deepEqual(
    added.filter((id) => runs.get(id) !== 1),
    [],
    'each job has run once',
  );
});
