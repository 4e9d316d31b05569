// Measures concurrent calls on one connection to a node whose engine has three distant shards. ioredis's Cluster client
// makes the same calls directly. Options: --rounds N (5), --seconds S (2)

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster, Redis } from 'ioredis';
import { Client } from '#client';
import { freePort } from '#testing';
import { Bench, median } from './cluster.mjs';
import { startShards } from './redis.mjs';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '2' },
    relay: { type: 'string' },
  },
});
const [rounds, durationMs] = [Number(values.rounds), 1_000 * Number(values.seconds)];
const callsInFlight = 100;

if (values.relay) relay(JSON.parse(values.relay));
else {
  const bench = new Bench();
  // The servers announce the ports of their relays.
  const relayPorts = [await freePort(), await freePort(), await freePort()];
  const servers = await startShards(bench, (at) => ['--cluster-announce-port', `${relayPorts[at]}`]);
  const shards = servers.map(({ rpc }, at) => ({ port: rpc, announced: relayPorts[at] }));
  const links = fork(new URL(import.meta.url), ['--relay', JSON.stringify(shards)]);
  bench.adopt(links);
  await once(links, 'message');
  const { rpc } = await bench.engineNode('node', `redis://127.0.0.1:${shards[0].announced}`, () => ['--resp']);
  const direct = new Cluster([{ host: '127.0.0.1', port: shards[0].announced }]);
  const proxied = new Redis(rpc, '127.0.0.1');
  const client = new Client({ address: `127.0.0.1:${rpc}` });
  try {
    links.send(2);
    const rates = [];
    // The first round only warms up.
    for (let round = 0; round <= rounds; round++) rates.push([await rateOf(direct), await rateOf(proxied)]);
    const medianOf = (pick) => median(rates.slice(1).map(pick));
    console.log(
      `${callsInFlight} calls in flight, 2 ms away: ${medianOf(([rate]) => rate).toFixed(0)}/s directly, ` +
        `${medianOf(([, rate]) => rate).toFixed(0)}/s through dcache, ratio ${medianOf(([a, b]) => b / a).toFixed(2)}`,
    );
    links.send(20);
    const increments = {
      directly: () => direct.incr('hits'),
      'through dcache, by ioredis': () => proxied.incr('hits'),
      'through dcache, by gRPC': () => client.increment('hits'),
    };
    for (const [name, increment] of Object.entries(increments))
      console.log(`1,000 increments a second on one key, 20 ms away, ${name}: ${await measureBusyKey(increment)}`);
  } finally {
    for (const redis of [direct, proxied]) redis.disconnect();
    await client.close();
    bench.end();
  }
}

/** Delays each request by the number of milliseconds that the parent process last sent. */
function relay(shards) {
  let delayMs = 0;
  process.on('message', (ms) => {
    delayMs = ms;
  });
  for (const { port, announced } of shards)
    createServer({ noDelay: true }, (near) => {
      const far = connect({ port, host: '127.0.0.1', noDelay: true });
      near.on('data', (bytes) => setTimeout(() => far.write(bytes), delayMs));
      far.pipe(near);
      for (const socket of [near, far]) socket.on('error', () => {});
    }).listen(announced, '127.0.0.1');
  process.send('listening');
}

/** Calls per second. One call in five is a write. */
async function rateOf(redis) {
  const value = 'x'.repeat(100);
  const startMs = performance.now();
  let count = 0;
  const caller = async () => {
    while (performance.now() - startMs < durationMs) {
      const key = `key:${Math.floor(Math.random() * 10_000)}`;
      await (count++ % 5 === 0 ? redis.set(key, value) : redis.get(key));
    }
  };
  await Promise.all(Array.from({ length: callsInFlight }, caller));
  return (1_000 * count) / (performance.now() - startMs);
}

async function measureBusyKey(increment) {
  const startMs = performance.now();
  const calls = [];
  let failures = 0;
  while (calls.length < rounds * durationMs) {
    const callMs = performance.now();
    if (calls.length > callMs - startMs) await sleep(1);
    else
      calls.push(
        increment()
          .catch(() => failures++)
          .then(() => performance.now() - callMs),
      );
  }
  const medianMs = median(await Promise.all(calls));
  return `${failures} of ${calls.length} failed, median ${medianMs.toFixed(0)} ms`;
}
