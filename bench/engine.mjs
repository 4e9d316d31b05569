// Measures the time that a node with --engine adds to a request. The same requests go to Redis directly, through a
// relay that only forwards bytes, and through dcache. For comparison, a node that stores the data itself shows the
// share of the gRPC client. One request at a time, with values of 100 bytes. Options: --rounds N (9), --seconds S (1)

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { createClient } from 'redis';
import { Client } from '#client';
import { eventually, freePort } from '#testing';
import { Bench, median } from './cluster.mjs';
import { redisProgram } from './redis.mjs';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '9' },
    seconds: { type: 'string', default: '1' },
    relay: { type: 'string' },
  },
});

const agent = new Agent({ keepAlive: true });

if (values.relay) relay(Number(values.relay));
else await compare(Number(values.rounds), Number(values.seconds) * 1_000);

/** Forwards bytes, in a process of its own. */
function relay(target) {
  const server = createServer({ noDelay: true }, (socket) => {
    const onward = connect({ port: target, host: '127.0.0.1', noDelay: true });
    socket.pipe(onward).pipe(socket);
    for (const one of [socket, onward]) one.on('error', () => {});
  });
  server.listen(0, '127.0.0.1', () => process.send(server.address().port));
}

async function compare(rounds, ms) {
  const bench = new Bench();
  const ends = [];
  try {
    const redis = await freePort();
    bench.start(redisProgram, ['--port', `${redis}`, '--bind', '127.0.0.1', '--save', '', '--dir', bench.folder]);
    const passing = fork(new URL(import.meta.url), ['--relay', `${redis}`]);
    ends.push(() => passing.kill());
    const [relayed] = await once(passing, 'message');
    const rpc = await freePort();
    const engine = ['--engine', `redis://127.0.0.1:${redis}`, '--resp', '--http', '--grpc', '--log-level', 'error'];
    await eventually('Redis answers', () => opened(redis, ends));
    bench.start(process.execPath, [
      fileURLToPath(new URL('../lib/dcache-bin.js', import.meta.url)),
      ...['--addr', `127.0.0.1:${await freePort()}`, '--rpc-port', `${rpc}`, ...engine],
    ]);
    const own = await freePort();
    bench.start(process.execPath, [
      fileURLToPath(new URL('../lib/dcache-bin.js', import.meta.url)),
      ...['--addr', `127.0.0.1:${await freePort()}`, '--rpc-port', `${own}`, '--bootstrap'],
      ...['--http', '--grpc', '--log-level', 'error'],
    ]);
    for (const port of [rpc, own])
      await eventually('the node answers', async () => (await fetch(`http://127.0.0.1:${port}/-/ready`)).ok);

    const value = 'x'.repeat(100);
    const client = new Client({ address: `127.0.0.1:${rpc}` });
    const ownClient = new Client({ address: `127.0.0.1:${own}` });
    ends.push(() => Promise.all([client.close(), ownClient.close()]));
    const ways = {
      'the engine itself': byRedis(await opened(redis, ends)),
      'through a bare relay': byRedis(await opened(relayed, ends)),
      'through dcache, by a Redis client': byRedis(await opened(rpc, ends)),
      'through dcache, by HTTP': {
        get: () => http(rpc, 'GET'),
        set: () => http(rpc, 'POST', value),
      },
      'through dcache, by gRPC': {
        get: () => client.get('key'),
        set: () => client.set('key', value),
      },
      'a node without an engine, by gRPC': {
        get: () => ownClient.get('key'),
        set: () => ownClient.set('key', value),
      },
    };
    for (const one of [client, ownClient]) await one.set('key', value);
    for (const what of ['get', 'set']) {
      const times = Object.fromEntries(Object.keys(ways).map((name) => [name, []]));
      for (let round = 0; round <= rounds; round++)
        for (const [name, way] of Object.entries(ways)) {
          const took = await timeOf(way[what], ms);
          // The first round only warms up.
          if (round > 0) times[name].push(took);
        }
      const [direct, hop] = Object.values(times);
      for (const [name, all] of Object.entries(times)) {
        const hops = median(all.map((took, i) => (took - direct[i]) / (hop[i] - direct[i])));
        console.log(`${what} ${name}: ${median(all).toFixed(0)} µs, ${hops.toFixed(1)} hops more`);
      }
    }

    function byRedis(one) {
      return { get: () => one.get('key'), set: () => one.set('key', value) };
    }
  } finally {
    for (const end of ends) await end();
    bench.end();
  }
}

async function opened(port, ends) {
  const client = createClient({ url: `redis://127.0.0.1:${port}`, socket: { reconnectStrategy: false } });
  client.on('error', () => {});
  await client.connect();
  ends.push(() => client.destroy());
  return client;
}

/** Microseconds per request. Each request starts when the previous one has ended. */
async function timeOf(ask, ms) {
  const start = performance.now();
  let count = 0;
  for (; performance.now() - start < ms; count++) await ask();
  return ((performance.now() - start) / count) * 1_000;
}

function http(port, method, body) {
  return new Promise((resolve, reject) => {
    const call = request({ port, host: '127.0.0.1', method, path: '/key', agent }, (response) => {
      response.resume().on('end', resolve);
    });
    call.on('error', reject).end(body);
  });
}
