// Two applications that use the same key and channel names, with the client settings of docs/cluster.md. A line on the
// standard input starts a phase. The program prints a line once each application has made progress in that phase.
// It checks every reply, and prints its counts at the end of its input.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
// The test generates this module from the page.
import { viaBalancer, viaSentinel } from './clients.mjs';

const failedConnections = {};
let phase;
let isOver = false;

/** Like a PHP request, this opens a connection for one read, and does not retry. */
async function readOnce(url, name) {
  const { hostname: host, port, password } = new URL(url);
  const socket = connect({ host, port, ca: readFileSync('/etc/dcache/ca.pem') });
  socket.write(`AUTH ${password}\r\nGET owner\r\nQUIT\r\n`);
  assert.equal((await socket.toArray()).join(''), `+OK\r\n$4\r\n${name}\r\n+OK\r\n`);
}

async function start(name, url, createClient) {
  const [redis, subscriber] = [createClient(url), createClient(url)];
  for (const client of [redis, subscriber]) client.on('error', () => {});
  const counts = { written: 0, received: 0, connections: 0 };
  const acknowledged = [];
  subscriber.on('message', (_, sender) => {
    assert.equal(sender, name);
    counts.received++;
  });
  await Promise.all([subscriber.subscribe('news'), redis.set('owner', name)]);

  const write = async () => {
    for (let number = 0; !isOver; number++) {
      try {
        await redis.sadd('orders', `${name} ${number}`);
        counts.written = acknowledged.push(`${name} ${number}`);
        await redis.publish('news', name);
      } catch (error) {
        // A leader that stops can leave the outcome of a command unknown.
        assert.match(error.message, /^(UNKNOWN|CLUSTERDOWN|Reached the max retries)/);
      }
      await sleep(20);
    }
  };
  const reconnect = async () => {
    while (!isOver) {
      const failures = failedConnections[phase];
      await readOnce(url, name).then(
        () => counts.connections++,
        (error) => failures?.push(error.message),
      );
      await sleep(50);
    }
  };
  const finished = Promise.all([write(), reconnect()]).then(async () => {
    const orders = new Set(await redis.smembers('orders'));
    assert.deepEqual([...new Set(acknowledged).difference(orders)], [], 'no acknowledged write is lost');
    for (const order of orders) assert.ok(order.startsWith(name), order);
    assert.equal(await redis.get('owner'), name);
    for (const client of [redis, subscriber]) client.disconnect();
  });
  return { counts, finished };
}

const applications = [
  await start('shop', process.env.SHOP_URL, viaBalancer),
  await start('blog', process.env.BLOG_URL, viaSentinel),
];
for await (phase of createInterface({ input: process.stdin })) {
  failedConnections[phase] ??= [];
  for (const { counts } of applications)
    for (const [kind, before] of Object.entries(counts)) while (counts[kind] < before + 5) await sleep(50);
  console.log(phase);
}
isOver = true;
await Promise.all(applications.map(({ finished }) => finished));
console.log(JSON.stringify({ failedConnections, counts: applications.map(({ counts }) => counts) }));
