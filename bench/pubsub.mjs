// Messages a second with concurrent publishers, and the latency of one publisher, on one and three nodes. Each node has
// one subscriber. The setups take turns in each round, and the output has the medians. Needs redis-server and redis-benchmark.
//
// --rounds 5, --messages 30000 (for each round), --also PATH (the bin/dcache.js of another version)
import { once } from 'node:events';
import { connect } from 'node:net';
import { eventually, freePort } from '#testing';
import { Bench, byRole, median, medianUs, optionsOf, output, processorUs } from './cluster.mjs';
import { redisProgram } from './redis.mjs';

const options = optionsOf({ rounds: '5', messages: '30000', also: '' });
const payload = 'x'.repeat(100);
const pushBytes = `*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$100\r\n${payload}\r\n`.length;
const clients = 48;

async function open({ rpc }, command) {
  const socket = connect({ port: rpc, host: '127.0.0.1', noDelay: true });
  socket.write(`${command}\r\n`);
  await once(socket, 'data');
  return socket;
}

async function throughput(nodes, pipeline) {
  const each = Math.ceil((options.messages * Math.sqrt(pipeline)) / nodes.length / pipeline) * pipeline;
  const count = each * nodes.length;
  const subscribers = await Promise.all(nodes.map((node) => open(node, 'SUBSCRIBE news')));
  const cpuUs = () => nodes.reduce((sum, { child }) => sum + processorUs(child), 0);
  const startUs = cpuUs();
  const startMs = performance.now();
  const flags = ['-q', '-n', each, '-c', clients / nodes.length, '-P', pipeline, 'PUBLISH', 'news', payload];
  const loads = nodes.map(({ rpc }) => output('redis-benchmark', ['-p', rpc, ...flags].map(String)));
  for (const socket of subscribers) while (socket.bytesRead < count * pushBytes) await once(socket, 'data');
  const result = {
    [`P${pipeline} msg/s`]: (1_000 * count) / (performance.now() - startMs),
    [`P${pipeline} CPU µs`]: (cpuUs() - startUs) / count,
  };
  await Promise.all(loads);
  for (const socket of subscribers) socket.destroy();
  return result;
}

/** Until the publisher has its reply and the subscriber the message. On three nodes, they use the two followers. */
async function latency(nodes) {
  const publisher = await open(nodes[1] ?? nodes[0], 'PING');
  const subscriber = await open(nodes.at(-1), 'SUBSCRIBE news');
  const us = await medianUs(1_000, () => {
    publisher.write(`PUBLISH news ${payload}\r\n`);
    return Promise.all([once(publisher, 'data'), once(subscriber, 'data')]);
  });
  for (const socket of [publisher, subscriber]) socket.destroy();
  return { 'latency µs': us };
}

const bench = new Bench();
try {
  const rpc = await freePort();
  const redis = {
    rpc,
    child: bench.start(redisProgram, ['--port', String(rpc), '--bind', '127.0.0.1', '--save', '']),
  };
  await eventually('Redis', async () => (await open(redis, 'PING')).destroy());
  const setups = [{ name: 'Redis', nodes: [redis], rounds: [] }];
  for (const count of [1, 3])
    for (const bin of new Set([undefined, options.also])) {
      const nodes = await bench.cluster(() => ['--resp'], [], { count, bin });
      setups.push({ name: `${count} of ${bin ? 'the other' : 'this'} version`, nodes, rounds: [] });
    }
  for (let round = 0; round <= options.rounds; round++)
    for (const setup of setups) {
      const nodes = setup.nodes.length > 1 ? await byRole(setup.nodes) : setup.nodes;
      const result = { ...(await throughput(nodes, 1)), ...(await throughput(nodes, 16)), ...(await latency(nodes)) };
      // The first round warms the compiler up.
      if (round > 0) setup.rounds.push(result);
    }
  const medians = (rounds) =>
    Object.fromEntries(
      Object.keys(rounds[0]).map((key) => [key, Number(median(rounds.map((one) => one[key])).toPrecision(3))]),
    );
  console.table(Object.fromEntries(setups.map(({ name, rounds }) => [name, medians(rounds)])));
} finally {
  bench.end();
}
