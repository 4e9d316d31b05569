// Dashboards for Redis, unchanged. PORTS has the mixed ports of three nodes, PLAIN_PORT a port for plain Redis; WEB_PORT is free.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { createBullBoard } from '@bull-board/api';
import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
import { ExpressAdapter } from '@bull-board/express';
import { Queue, Worker } from 'bullmq';
import express from 'express';
import { Redis } from 'ioredis';

const host = '127.0.0.1';
const ports = process.env.PORTS.split(',').map(Number);

/** Fetches JSON until `isDone` accepts it. The time limit of the test ends the attempts. */
async function fetchUntil(url, isDone, signal) {
  for (;;) {
    const body = await fetch(url)
      .then((response) => response.json())
      .catch(() => undefined);
    if (body && isDone(body)) return body;
    await setTimeout(100, undefined, { signal });
  }
}

test('bull-board shows the workers of all nodes', async ({ signal }) => {
  const queue = new Queue('mail', { connection: { host, port: ports[0] } });
  const workers = ports.map(
    (port, at) => new Worker('mail', async () => {}, { connection: { host, port }, name: `worker${at}` }),
  );
  const serverAdapter = new ExpressAdapter();
  createBullBoard({ queues: [new BullMQAdapter(queue)], serverAdapter });
  const server = express().use(serverAdapter.getRouter()).listen(0, host);
  await once(server, 'listening');
  try {
    const url = `http://${host}:${server.address().port}/api/queues/mail/workers`;
    const shown = await fetchUntil(url, (body) => body.workers?.length === 3, signal);
    assert.deepEqual(shown.workers.map(({ name }) => name).sort(), ['worker0', 'worker1', 'worker2']);
  } finally {
    server.close();
    await Promise.all([queue, ...workers].map((one) => one.close()));
  }
});

for (const [kind, port] of [
  ['plain', process.env.PLAIN_PORT],
  ['mixed', ports[0]],
])
  test(`redis-commander shows database 3 on the ${kind} port`, async ({ signal }) => {
    const redis = new Redis({ host, port: ports[1], db: 3 });
    await redis.set('greeting', 'in database 3');
    redis.disconnect();
    const flags = [
      '--redis-host',
      host,
      '--redis-port',
      port,
      '--redis-db',
      3,
      '--address',
      host,
      '--port',
      process.env.WEB_PORT,
    ];
    const program = 'node_modules/redis-commander/bin/redis-commander.js';
    const child = spawn(process.execPath, [program, ...flags.map(String), '--nosave', '--noload'], { stdio: 'ignore' });
    try {
      const url = `http://${host}:${process.env.WEB_PORT}`;
      // It reads the version together with the kind of the server.
      await fetchUntil(`${url}/apiv2/server/info`, ({ data }) => data?.[0]?.info?.length > 0, signal);
      const { connections } = await fetchUntil(`${url}/connections`, () => true, signal);
      assert.deepEqual(
        connections.map(({ options }) => [options.type, options.db]),
        [['Standalone', 3]],
      );
      const key = await fetch(`${url}/apiv2/key/${encodeURIComponent(connections[0].conId)}/greeting`);
      assert.equal((await key.json()).value, 'in database 3');
    } finally {
      child.kill('SIGKILL');
      await once(child, 'close');
    }
  });
