// BullMQ and GLIDE, unchanged, on three nodes. BIN is the server's program. The leader is killed three times, and starts again.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { after, afterEach, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { GlideClusterClient } from '@valkey/valkey-glide';
import { Queue, Worker } from 'bullmq';
import { freePort } from './free-port.mjs';

const nodes = [];
/** The clients of the current test. */
const clients = [];
afterEach(() => Promise.allSettled(clients.splice(0).map((client) => client.close(true))));
after(() => {
  for (const { child } of nodes) child.kill('SIGKILL');
});

async function eventually(what, poll) {
  for (const untilMs = Date.now() + 60_000; Date.now() < untilMs; await setTimeout(50)) {
    const found = await poll().catch(() => undefined);
    if (found) return found;
  }
  throw new Error(`not within a minute: ${what}`);
}

/** Starts a node, which joins the others or founds the cluster. */
function start(node, others) {
  const place = others.length === 0 ? ['--bootstrap'] : others.flatMap(({ serf }) => ['--join', serf]);
  const flags = ['--id', node.id, '--rpc-port', `${node.rpc}`, '--serf-addr', node.serf, '--http', '--resp'];
  const child = spawn(process.execPath, [process.env.BIN, ...flags, '--eviction', 'none', ...place], {
    stdio: 'ignore',
  });
  node.child = child;
}

const statusOf = async ({ rpc }) => (await fetch(`http://127.0.0.1:${rpc}/-/status`)).json();

const isFormed = async () =>
  (await Promise.all(nodes.map(statusOf))).every(
    ({ isReady, servers }) => isReady && servers.filter(({ voteStatus }) => voteStatus === 'Voter').length === 3,
  );

async function killLeader() {
  const { leader } = await statusOf(nodes[0]);
  const node = nodes.find(({ id }) => id === leader);
  node.child.kill('SIGKILL');
  await once(node.child, 'exit');
  return node;
}

test('20 workers process each job once, while the leader is killed three times', async () => {
  for (const id of ['n1', 'n2', 'n3']) {
    const node = { id, rpc: await freePort(), serf: `127.0.0.1:${await freePort()}` };
    start(node, nodes);
    nodes.push(node);
  }
  await eventually('a cluster of three voters', isFormed);

  const runs = new Map();
  // Each node tells the clients which one leads.
  const sentinels = nodes.map(({ rpc }) => ({ host: '127.0.0.1', port: rpc }));
  const connection = { sentinels, name: 'cache', maxRetriesPerRequest: null };
  for (let at = 0; at < 20; at++) {
    const work = async ({ id }) => {
      runs.set(id, (runs.get(id) ?? 0) + 1);
      await setTimeout(5);
    };
    // A job that a node handed out when it was killed is found by the check for stalled ones.
    const times = { lockDuration: 15_000, stalledInterval: 2_000, maxStalledCount: 10 };
    const worker = new Worker('work', work, { connection, ...times });
    // Connections break.
    worker.on('error', () => {});
    clients.push(worker);
  }
  const queue = new Queue('work', { connection });
  queue.on('error', () => {});
  clients.push(queue);

  let count = 0;
  let isOver = false;
  const adding = (async () => {
    // A job that is sent again after a failure has the same id, so it is added once.
    while (!isOver) {
      const jobs = Array.from({ length: 10 }, () => ({ name: 'job', data: {}, opts: { jobId: `job-${count++}` } }));
      await eventually('a node takes the jobs', () => queue.addBulk(jobs));
      await eventually('the workers keep up', async () => runs.size > count - 50);
    }
  })();
  for (let round = 0; round < 3; round++) {
    const before = runs.size;
    await eventually('the workers work', async () => runs.size >= before + 50);
    const node = await killLeader();
    start(
      node,
      nodes.filter((one) => one !== node),
    );
    await eventually('a cluster of three voters', isFormed);
  }
  isOver = true;
  await adding;
  await eventually('all jobs are done', async () => {
    const { completed, active, waiting } = await queue.getJobCounts();
    return completed === count && active + waiting === 0;
  });
  assert.equal(runs.size, count);
  assert.deepEqual(
    [...runs].filter(([, times]) => times !== 1),
    [],
    'jobs that ran several times',
  );
});

test('GLIDE goes on with another node when the leader is killed', async () => {
  const addresses = nodes.map(({ rpc }) => ({ host: '127.0.0.1', port: rpc }));
  const client = await GlideClusterClient.createClient({ addresses, requestTimeout: 1_000 });
  clients.push(client);
  assert.equal(await client.incr('glide'), 1);
  await killLeader();
  assert.ok((await eventually('it writes again', () => client.incr('glide'))) >= 2);
});
